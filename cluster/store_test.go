package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"pim-ssh/broker/rules/fsm"
)

// While events.db hangs, metrics are served, and nothing that is not stored is published.
func TestMetricsSamplingDoesNotBlockOnHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSingleNode(t)
		hang := make(chan struct{})
		release := make(chan struct{})
		l.seams.Write = func(at Point, do func() error) error {
			if at == PointEvents && isClosed(hang) {
				<-release
			}
			return do()
		}
		l.restart()
		_, before := l.digest()
		close(hang)
		var waiting sync.WaitGroup
		defer waiting.Wait()
		defer close(release)
		waiting.Go(func() { l.propose(l.refusal()) })
		synctest.Wait()
		published := make(chan struct{})
		waiting.Go(func() { l.node.ReadStale(func(*fsm.State) {}); close(published) })
		var sampled uint64
		if err := l.node.ReadStaleUnsynced(func(s *fsm.State) { sampled = s.Index() }); err != nil || sampled != before+1 {
			t.Errorf("sampled %d events after %d: %v", sampled, before, err)
		}
		synctest.Wait()
		if isClosed(published) {
			t.Error("ReadStale returned before the event was stored")
		}
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestEventsAreTheSameBeforeAndAfterTheyAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSingleNode(t)
		for range 3 {
			l.propose(l.refusal())
		}
		_, count := l.digest()
		everyRange := func() (all []string) {
			for index := range count + 2 {
				for limit := range int(count) + 2 {
					events, _, err := l.node.Events(index, limit)
					all = append(all, fmt.Sprintf("%q %v", events, err))
				}
			}
			return all
		}
		before := everyRange()
		if l.node.EventCount() == count {
			t.Fatal("all events are stored already")
		}
		if _, err := l.node.Sum(count); err != nil || l.node.EventCount() != count {
			t.Fatalf("Sum returned with %d of %d events stored: %v", l.node.EventCount(), count, err)
		}
		if !slices.Equal(before, everyRange()) {
			t.Error("storing changed what Events returns")
		}
	})
}
