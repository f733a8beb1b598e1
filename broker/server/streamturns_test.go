package server

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestStreamFanOutDoesNotStarveOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const streams = 100 * streamsAtOnce
		turns := make(streamTurns, streamsAtOnce)
		event := make(chan struct{})
		var sent atomic.Int32
		var all sync.WaitGroup
		for range streams {
			all.Go(func() {
				<-event
				turns.wait()
				sent.Add(1)
			})
		}
		synctest.Wait()
		close(event)
		runtime.Gosched() // to the end of the run queue, like Raft when a message arrives
		if n := sent.Load(); n > streams/2 {
			t.Errorf("%d of %d streams went first", n, streams)
		}
		all.Wait()
	})
}
