package server

import (
	"crypto/rand"
	"net/netip"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
)

func TestConcurrentLargeResponsesAreLimitedPerAddress(t *testing.T) {
	s := newTestBroker(t, nil, func(server *Server, _ *Listener) { server.slotWait = time.Second })
	own, err := api.SelfSigned(rand.Reader, s.deployment.BrokerKey)
	s.must(err)
	peers := api.NewPeers(&own)
	defer peers.Close()
	ask := func() error {
		_, err := peers.History(t.Context(), s.deployment.Chain.Current().Brokers["b1"], 0)
		return err
	}
	s.must(ask())
	for range maxLargeAnswers / 2 { // as readers do who take their time
		release, err := s.server.takeSlot(t.Context(), s.server.sending, netip.MustParseAddr("127.0.0.1"))
		s.must(err)
		defer release()
	}
	if err := ask(); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("got %v, want unavailable", err)
	}
}
