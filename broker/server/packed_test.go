package server

import (
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

func TestAHostGetsOnlyTheRevisionsThatItMayLack(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t, nil, nil)
	for range 3 {
		s.revise(withUsers(s, 1))
	}
	chain := s.deployment.Chain
	for name, c := range map[string]struct {
		newest        statement.Hash
		whole, packed int
	}{
		"up to date":        {chain.Ref().Hash, 0, 0},
		"behind":            {chain.Until(2).Ref().Hash, 0, 2},
		"on a fork":         {statement.HashOf(nil), 1, 3},
		"names no revision": {statement.Hash{}, 1, 3},
	} {
		host, err := api.NewClient(api.Config{Policy: chain.Current(), Address: s.address, Identity: s.hosts["db1"], Newest: c.newest})
		s.must(err)
		defer host.Close()
		frames, err := host.WatchAsHost(t.Context(), nil, new(hoststate.Feed))
		s.must(err)
		defer frames.Close()
		var whole, packed int
		for frame := (watch.Frame{}); frame.Beat == 0; {
			frame, err = frames.Next()
			s.must(err)
			switch {
			case frame.Policy == nil:
			case chain.RevisionOf(frame.Policy.Hash()) != 0:
				whole++
			default:
				packed++
			}
		}
		if whole != c.whole || packed != c.packed {
			t.Errorf("%s: %d whole and %d packed revisions", name, whole, packed)
		}
	}
}

func TestJoinShowsProgressWhileFetchingLongPolicyHistory(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t, nil, nil)
	away := s.joinAs("alice")
	for range packedAtOnce + 1 {
		s.revise(withUsers(s, 0))
	}
	newest := s.deployment.Chain.Ref()
	var shown uint64
	chain, err := api.FetchHistory(t.Context(), invite.Line{Address: s.address, Pin: newest.Hash}, func(n uint64) { shown = n })
	if err != nil || chain.Ref() != newest || shown != packedAtOnce {
		t.Errorf("revision %d, after showing %d: %v", chain.Ref().Revision, shown, err)
	}
	if err := away.Update(t.Context()); err != nil || away.Chain().Ref() != newest {
		t.Errorf("a client that was away is at revision %d: %v", away.Chain().Ref().Revision, err)
	}
}
