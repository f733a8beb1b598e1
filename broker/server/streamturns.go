package server

import "runtime"

// streamsAtOnce is how many goroutines of host streams may queue for the CPU at a time. See streamTurns.
const streamsAtOnce = 32

// streamTurns is a semaphore that limits how many host streams compete for the CPU at a time.
//
// One event can wake thousands of streams. Goroutines have no priorities, so without a limit Raft's goroutines would
// wait behind them all, and the leader would time out and step down. Garbage collection makes the delay worse, because
// every goroutine that allocates must help the collector.
type streamTurns chan struct{}

// wait blocks until it is the caller's turn to use the CPU. It acquires the semaphore, yields to other goroutines, and
// releases the semaphore before returning. A caller that then talks to a slow host therefore delays nobody else. If t
// is nil, wait returns at once.
func (t streamTurns) wait() {
	if t == nil {
		return
	}
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
