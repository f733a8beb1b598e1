package ratelimit

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestEachKeyHasItsOwnLimit(t *testing.T) {
	mallory := signtest.Public(brokertest.Key(t))
	alice := signtest.Public(brokertest.Key(t))
	var p Limiter
	now := brokertest.Now()
	for i := range defaultBurst {
		if err := p.Take(ForKey(mallory), now, 1); err != nil {
			t.Fatalf("statement %d: %v", i, err)
		}
	}
	if err := p.Take(ForKey(mallory), now, 1); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("one more: %v", err)
	}
	if err := p.Take(ForKey(alice), now, 1); err != nil {
		t.Errorf("another key: %v", err)
	}
	for i := range rateRefill {
		if err := p.Take(ForKey(mallory), now+1, 1); err != nil {
			t.Errorf("a second later, statement %d: %v", i, err)
		}
	}
	if p.Take(ForKey(mallory), now+1, 1) == nil || p.Take(ForKey(mallory), now-5, 1) == nil {
		t.Error("more than the second's share")
	}
}

func TestClockJumpingBackAndForthDoesNotRefillRateLimit(t *testing.T) {
	var p Limiter
	now := brokertest.Now()
	filed := 0
	for i := range statement.Time(2 * defaultBurst) {
		if p.Take("a key", now-i%2*60, 1) == nil {
			filed++
		}
	}
	if filed != defaultBurst {
		t.Errorf("%d statements, want %d", filed, defaultBurst)
	}
}

func TestRefundNeverRaisesRateLimitAboveItsBurstSize(t *testing.T) {
	var p Limiter
	now := brokertest.Now()
	must(t, p.Take("a key", now, 100))
	must(t, p.Take("a key", now+60, 1))
	p.Refund("a key", 100)
	must(t, p.Take("a key", now+60, defaultBurst))
	if p.Take("a key", now+60, 1) == nil {
		t.Error("it files more than the burst at once")
	}
}

// Root on one host sends the largest reports for an hour, as fast as it can.
func TestThreat_OneHostCannotFillTheBrokersDisks(t *testing.T) {
	var p Limiter
	now := brokertest.Now()
	filed := 0
	full := make([]byte, statement.MaxPayload)
	for second := range statement.Seconds(3600) {
		for p.Take("a host's", now.Add(second), Weight(full)) == nil {
			filed += len(full)
		}
	}
	if most := 3600*rateRefill*rateBytes + defaultBurst*rateBytes; filed > most {
		t.Errorf("%d MB in an hour, %d at most", filed>>20, most>>20)
	}
	p.Refund("a host's", Weight(full))
	if p.Take("a host's", now.Add(3600), Weight(full)) != nil {
		t.Error("the refund is lost")
	}
}

func TestFullLimiterForgetsOnlyTheQuietestSender(t *testing.T) {
	var p Limiter
	now := brokertest.Now()
	must(t, p.Take("a quiet key", now, defaultBurst))
	must(t, p.Take("a busy key", now, defaultBurst))
	for i := range 2 * maxSenders {
		must(t, p.Take(Sender(fmt.Sprint(i)), now, 1))
		if i%1000 == 0 && p.Take("a busy key", now, 1) == nil {
			t.Fatalf("after %d other senders, the busy key has a new allowance", i)
		}
	}
	must(t, p.Take("a quiet key", now, 1)) // memory is limited, so it was forgotten
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
