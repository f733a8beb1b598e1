package clustertest

import (
	"sync"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
)

// hold describes a disk write that a test pauses with HoldWrite.
type hold struct {
	at       cluster.Point
	reached  chan struct{}
	released chan struct{}
}

// HoldWrite pauses a broker's next disk write of the given kind, until release is called or the broker's process ends.
// Later writes are not affected. The channel "reached" is closed once the write is paused.
func (c *Cluster) HoldWrite(name statement.BrokerName, at cluster.Point) (reached <-chan struct{}, release func()) {
	b := c.brokers[name]
	h := &hold{at, make(chan struct{}), make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hold = h
	return h.reached, sync.OnceFunc(func() { close(h.released) })
}

// waitIfHeld blocks a write that a test has paused with HoldWrite, until the test releases it or the process ends.
func (l *process) waitIfHeld(at cluster.Point) {
	b := l.broker
	b.mu.Lock()
	h := b.hold
	if h == nil || h.at != at {
		b.mu.Unlock()
		return
	}
	b.hold = nil
	b.mu.Unlock()

	close(h.reached)
	select {
	case <-h.released:
	case <-l.ctx.Done():
	}
}
