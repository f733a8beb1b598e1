package cluster

import (
	"context"
	"runtime"
	"sync"
)

// wokenAtOnce is how many waiting readers are woken before yielding to the Go scheduler. With a thousand readers ahead
// of it in the run queue, raft would miss its heartbeats.
const wokenAtOnce = 32

// sharedQuestions lets many concurrent reads share one query for the leader's event count. A read never joins a query
// that is already in flight, so the answer is never older than the read.
type sharedQuestions struct {
	ask func(context.Context) (uint64, error)

	mu    sync.Mutex // guards the fields below
	next  *question  // the next query, not sent yet, which new reads join; nil if no read is waiting for one
	asked bool       // true while the run goroutine is active
}

// question is one request for the leader's event count, and its answer.
type question struct {
	done  chan struct{} // unbuffered; a receive succeeds once the fields below are set
	index uint64
	err   error
}

func (r *sharedQuestions) wait(ctx context.Context) (uint64, error) {
	r.mu.Lock()
	if r.next == nil {
		r.next = &question{done: make(chan struct{})}
	}
	mine := r.next
	if !r.asked {
		r.asked = true
		go r.run()
	}
	r.mu.Unlock()

	select {
	case <-mine.done:
		return mine.index, mine.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// run keeps asking the leader until no reader is waiting.
func (r *sharedQuestions) run() {
	for {
		r.mu.Lock()
		this := r.next
		r.next = nil
		r.asked = this != nil
		r.mu.Unlock()
		if this == nil {
			return
		}

		ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
		this.index, this.err = r.ask(ctx)
		cancel()
		this.wakeReaders()
	}
}

// wakeReaders wakes a few readers at a time, and lets other work run in between.
func (q *question) wakeReaders() {
	for {
		for range wokenAtOnce {
			select {
			case q.done <- struct{}{}:
			default:
				close(q.done) // No reader is waiting now. Close the channel, so that any reader that arrives late does not block.
				return
			}
		}
		runtime.Gosched()
	}
}
