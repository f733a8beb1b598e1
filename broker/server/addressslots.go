package server

import (
	"context"
	"net/netip"
	"sync"
)

// addressSlots gives each address half of a set of slots, so that a flood from one address leaves the other half to
// everybody else. The zero value has no callers.
type addressSlots struct {
	mu sync.Mutex // guards by
	by map[netip.Addr]*addressShare
}

type addressShare struct {
	slots   chan struct{}
	callers int // that hold a slot or wait for one
}

// takeShared waits for a slot of an address's share, and then for one of all. The caller calls release when it is done.
func (s *Server) takeShared(ctx context.Context, all chan struct{}, shares *addressSlots,
	from netip.Addr) (release func(), err error) {
	own := shares.join(from, cap(all)/2)
	if err := s.takeSlot(ctx, own); err != nil {
		shares.leave(from)
		return nil, err
	}
	releaseOwn := func() { <-own; shares.leave(from) }
	if err := s.takeSlot(ctx, all); err != nil {
		releaseOwn()
		return nil, err
	}
	return func() { <-all; releaseOwn() }, nil
}

func (a *addressSlots) join(from netip.Addr, size int) chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.by == nil {
		a.by = map[netip.Addr]*addressShare{}
	}
	if a.by[from] == nil {
		a.by[from] = &addressShare{slots: make(chan struct{}, size)}
	}
	a.by[from].callers++
	return a.by[from].slots
}

func (a *addressSlots) leave(from netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.by[from].callers--; a.by[from].callers == 0 {
		delete(a.by, from)
	}
}
