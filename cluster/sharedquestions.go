package cluster

import (
	"context"
	"runtime"
	"sync"
)

// wokenAtOnce is how many readers one answer puts ahead of other work in Go's run queue. Raft waits in the same queue,
// and behind a thousand readers it would miss its heartbeats.
const wokenAtOnce = 32

// sharedQuestions lets many readers share one question to the leader. Each reader gets the answer to a question that
// was asked after it began to wait.
type sharedQuestions struct {
	ask func(context.Context) (uint64, error)

	mu    sync.Mutex // guards next and asked
	next  *question  // the question that new readers join; nil if none is waiting
	asked bool       // run is active, and will pick up next
}

// question is one question and its answer.
type question struct {
	done  chan struct{} // unbuffered; a receive succeeds only after index and err are set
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

// run asks until nobody waits.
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
				close(q.done) // for readers that have not blocked yet
				return
			}
		}
		runtime.Gosched()
	}
}
