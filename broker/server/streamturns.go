package server

import "runtime"

// streamsAtOnce is how many goroutines of host streams may queue for the CPU at a time. See streamTurns.
const streamsAtOnce = 32

// streamTurns is a semaphore that limits how many host streams queue for the CPU at a time. One event can wake
// thousands of streams. Goroutines have no priorities, so Raft would wait behind them all, and the leader would lose
// its lease. The delay is worse during garbage collection, which every allocating goroutine has to help with.
type streamTurns chan struct{}

// wait takes a slot, lets other runnable goroutines go first, and frees the slot again. The slot is not held while the
// caller talks to its host, so a slow host does not delay others. If t is nil, wait returns at once.
func (t streamTurns) wait() {
	if t == nil {
		return
	}
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
