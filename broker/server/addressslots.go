package server

import (
	"context"
	"net/netip"
	"sync/atomic"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/addrlimit"
	"pim-ssh/broker/lib/inflight"
)

// addressSlots limits concurrent work. One IP address may use at most half of the slots, so that a flood from it cannot
// lock others out. Each IPv6 /64 has a limit too.
type addressSlots struct {
	inflight.Queue[netip.Prefix]
	shed atomic.Uint64 // callers that got no slot
}

func newAddressSlots(total int) *addressSlots {
	slots := &addressSlots{}
	slots.All = make(chan struct{}, total)
	return slots
}

// takeSlot waits until a caller at this address gets one of the slots. The caller calls release when it is done.
func (s *Server) takeSlot(ctx context.Context, slots *addressSlots, from netip.Addr) (release func(), err error) {
	total := cap(slots.All)
	var shares []inflight.Share[netip.Prefix]
	for _, share := range addrlimit.Shares(from, total/2, total) {
		shares = append(shares, inflight.Share[netip.Prefix]{Key: share.Prefix, Limit: share.Limit})
	}

	release, err = slots.Take(shares, func(taken chan<- struct{}) error {
		ctx, cancel := context.WithTimeout(ctx, s.slotWait)
		defer cancel()
		select {
		case taken <- struct{}{}:
			return nil
		case <-ctx.Done():
			return broker.Refusef(broker.Unavailable, "try again in a moment", "too many signed messages are being processed")
		}
	})
	if err != nil {
		slots.shed.Add(1)
		release()
		return nil, err
	}
	return release, nil
}
