package server

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"pim-ssh/broker/addrlimit"
)

// addressSlots gives each address half of a set of slots, so that a flood from one address leaves the other half to
// everybody else. An IPv6 /64 has a share too. The zero value has no callers.
type addressSlots struct {
	shed atomic.Uint64 // callers that got no slot

	mu sync.Mutex // guards by
	by map[netip.Prefix]*addressShare
}

type addressShare struct {
	slots   chan struct{}
	callers int // that hold a slot or wait for one
}

// takeShared waits for a slot of each of an address's shares, and then for one of all. The caller calls release when it is done.
func (s *Server) takeShared(ctx context.Context, all chan struct{}, shares *addressSlots,
	from netip.Addr) (release func(), err error) {
	var undo []func()
	release = func() {
		for _, step := range slices.Backward(undo) {
			step()
		}
	}
	var needed []chan struct{}
	for _, share := range addrlimit.Shares(from, cap(all)/2, cap(all)) {
		needed = append(needed, shares.join(share.Prefix, share.Limit))
		undo = append(undo, func() { shares.leave(share.Prefix) })
	}
	for _, slots := range append(needed, all) {
		if err := s.takeSlot(ctx, slots); err != nil {
			shares.shed.Add(1)
			release()
			return nil, err
		}
		undo = append(undo, func() { <-slots })
	}
	return release, nil
}

func (a *addressSlots) join(from netip.Prefix, size int) chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.by == nil {
		a.by = map[netip.Prefix]*addressShare{}
	}
	if a.by[from] == nil {
		a.by[from] = &addressShare{slots: make(chan struct{}, size)}
	}
	a.by[from].callers++
	return a.by[from].slots
}

func (a *addressSlots) leave(from netip.Prefix) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.by[from].callers--; a.by[from].callers == 0 {
		delete(a.by, from)
	}
}
