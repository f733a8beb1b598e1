//go:build root

package ledger

import (
	"errors"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/pam/hosttest"
)

func TestHostRequestsFullGrantListAgainIfBrokerIsLagging(t *testing.T) {
	l := openLedger(hosttest.NewMachine(t, brokertest.New(t, nil)))
	beat := func(s *Stream, index uint64) error { return s.Take(watch.Frame{Beat: brokertest.Now(), Index: &index}) }
	behind := l.NewStream(true, nil)
	behind.receiver.reachedIndex = 10
	behind.receiver.ledger.needsList = true

	if err := beat(behind, 9); err != nil || !l.Snapshot().needsList {
		t.Fatalf("the list of a broker that is behind was accepted (%v)", err)
	}
	if err := beat(behind, 10); !errors.Is(err, ErrStartOver) {
		t.Fatalf("the host does not ask for the list again: %v", err)
	}
	current := l.NewStream(true, nil)
	if err := errors.Join(beat(current, 10), beat(current, 10)); err != nil || l.Snapshot().needsList {
		t.Errorf("the host still waits after a current list (%v)", err)
	}
}
