package server

import "runtime"

// streamsAtOnce is how many hosts' streams may be ahead of other work in Go's run queue.
const streamsAtOnce = 32

// streamTurns keeps hosts' streams from filling the run queue. One event can wake thousands of them.
// Go has no priorities, so Raft would wait behind them all, and the leader would lose its lease.
// A garbage collection makes that worse, because each goroutine must do a share of it before it can allocate.
type streamTurns chan struct{}

// wait yields to the goroutines that are already runnable. It holds no slot once it returns, so a slow host does not
// delay others. A nil streamTurns does not wait.
func (t streamTurns) wait() {
	if t == nil {
		return
	}
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
