package server

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestStatementsPerKeyAreLimited(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	mallory, alice := signtest.Public(s.deployment.Keys["mallory"]), signtest.Public(s.deployment.Keys["alice"])
	var p rateLimiter
	now := brokertest.Now()
	for i := range rateBurst {
		if err := p.take(keyFiler(mallory), now, 1); err != nil {
			t.Fatalf("statement %d: %v", i, err)
		}
	}
	if err := p.take(keyFiler(mallory), now, 1); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("one more: %v", err)
	}
	if err := p.take(keyFiler(alice), now, 1); err != nil {
		t.Errorf("another key: %v", err)
	}
	for i := range rateRefill {
		if err := p.take(keyFiler(mallory), now+1, 1); err != nil {
			t.Errorf("a second later, statement %d: %v", i, err)
		}
	}
	if p.take(keyFiler(mallory), now+1, 1) == nil || p.take(keyFiler(mallory), now-5, 1) == nil {
		t.Error("more than the second's share")
	}
	for i := range 3 * rateKeys {
		p.take(filer(fmt.Sprint(i)), now, 1)
	}
	if len(p.buckets) > rateKeys {
		t.Errorf("%d keys are remembered", len(p.buckets))
	}

	ask := s.deployment.Ask("alice", "web-deploy", "web1", 60, brokertest.Key(t), nil)
	s.mustSubmit(ask)
	left := s.server.knownKeys.buckets[keyFiler(alice)].left(brokertest.Now())
	for range 20 {
		s.mustSubmit(ask)
	}
	if got := s.server.knownKeys.buckets[keyFiler(alice)].left(brokertest.Now()); got < left {
		t.Errorf("repetitions took %v of alice's share", left-got)
	}

	s.must(s.server.knownKeys.take(keyFiler(mallory), brokertest.Now()+3600, rateBurst))
	before := s.events()
	s.mustRefuse(s.deployment.Ask("mallory", "root", "db1", 60, brokertest.Key(t), nil), broker.Unavailable)
	if s.events() != before {
		t.Error("it was filed")
	}
}

func TestClockThatGoesBackAndForthRefillsNothing(t *testing.T) {
	var p rateLimiter
	now, filed := brokertest.Now(), 0
	for i := range statement.Time(2 * rateBurst) {
		if p.take("a key", now-i%2*60, 1) == nil {
			filed++
		}
	}
	if filed != rateBurst {
		t.Errorf("%d statements, want %d", filed, rateBurst)
	}
}

func TestRefundsGiveNoMoreThanTheBurst(t *testing.T) {
	var p rateLimiter
	now := brokertest.Now()
	must(t, p.take("a key", now, 100))
	must(t, p.take("a key", now+60, 1))
	p.refund("a key", 100)
	must(t, p.take("a key", now+60, rateBurst))
	if p.take("a key", now+60, 1) == nil {
		t.Error("it files more than the burst at once")
	}
}

// Root on one host sends the largest reports for an hour, as fast as it can.
func TestThreatOneHostDoesNotFillTheBrokersDisks(t *testing.T) {
	var p rateLimiter
	now, filed := brokertest.Now(), 0
	full := make([]byte, statement.MaxPayload)
	for second := range statement.Seconds(3600) {
		for p.take("a host's", now.Add(second), weight(full)) == nil {
			filed += len(full)
		}
	}
	if most := 3600*rateRefill*rateBytes + rateBurst*rateBytes; filed > most {
		t.Errorf("%d MB in an hour, %d at most", filed>>20, most>>20)
	}
	p.refund("a host's", weight(full))
	if p.take("a host's", now.Add(3600), weight(full)) != nil {
		t.Error("the refund is lost")
	}
}

// mallory has used up her share, and signs with new keys until the broker can remember no more.
func TestThreatUnknownKeysResetNoLimit(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	mallory := signtest.Public(s.deployment.Keys["mallory"])
	s.must(s.server.knownKeys.take(keyFiler(mallory), brokertest.Now()+3600, rateBurst))
	for i := range rateKeys {
		s.must(s.server.knownKeys.take(filer(fmt.Sprint(i)), brokertest.Now(), 1))
	}
	forged, err := statement.Sign(statement.End{Head: s.deployment.Head(statement.KindEnd, "mallory"),
		Grant: "g-aaaaaaaaaaaaaaaaaaaaaaaaaa", How: statement.Revoke}, brokertest.Key(t))
	s.must(err)
	s.mustRefuse(forged, broker.Denied)
	s.mustRefuse(s.deployment.Ask("mallory", "root", "db1", 60, brokertest.Key(t), nil), broker.Unavailable)
}
