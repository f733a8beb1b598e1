package server

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// The defaults of package ratelimit.
const (
	senderBurst       = 600
	rememberedSenders = 8192
)

func TestSignedMessagesAreRateLimitedPerKey(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	mallory := signtest.Public(s.deployment.Keys["mallory"])

	ask := s.deployment.SignRequest("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil)
	s.mustSubmit(ask)
	used := s.server.knownKeys.MostUsed(brokertest.Now())
	for range 20 {
		s.mustSubmit(ask)
	}
	if got := s.server.knownKeys.MostUsed(brokertest.Now()); got > used {
		t.Errorf("repetitions took %v of alice's share", got-used)
	}

	s.must(s.server.knownKeys.Take(ratelimit.ForKey(mallory), brokertest.Now()+3600, senderBurst))
	before := s.events()
	s.mustRefuse(s.deployment.SignRequest("mallory", "root", "db1", 60, brokertest.Key(t), nil), broker.Unavailable)
	if s.events() != before {
		t.Error("it was filed")
	}
}

// mallory has used up her share, and signs with new keys until the broker can remember no more.
func TestThreat_FloodOfUnknownKeysDoesNotResetRateLimit(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	mallory := signtest.Public(s.deployment.Keys["mallory"])
	s.must(s.server.knownKeys.Take(ratelimit.ForKey(mallory), brokertest.Now()+3600, senderBurst))
	for i := range rememberedSenders {
		s.must(s.server.knownKeys.Take(ratelimit.Sender(fmt.Sprint(i)), brokertest.Now(), 1))
	}
	forged, err := statement.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "mallory"),
		Grant: "g-aaaaaaaaaaaaaaaaaaaaaaaaaa", How: statement.Revoke}, brokertest.Key(t))
	s.must(err)
	s.mustRefuse(forged, broker.Denied)
	s.mustRefuse(s.deployment.SignRequest("mallory", "root", "db1", 60, brokertest.Key(t), nil), broker.Unavailable)
}
