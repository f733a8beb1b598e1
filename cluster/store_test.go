package cluster

import (
	"sync"
	"testing"
	"testing/synctest"

	"pim-ssh/broker/fsm"
)

// While events.db hangs, metrics are served, and nothing that is not stored is published.
func TestSampleDoesNotWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSingleNode(t)
		hang, release := make(chan struct{}), make(chan struct{})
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
		if synctest.Wait(); isClosed(published) {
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
