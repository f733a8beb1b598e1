package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// hostWaker reads the audit log on behalf of all hosts' streams, and wakes only the streams that an event may concern.
// Without it, every stream would read every event. If 10,000 hosts each sent one report, that would be 100 million
// reads.
//
// It is only an optimisation, because each stream still decides for itself what to send. Before each heartbeat, a
// stream also reads any events that the waker has not reached yet. So if the waker falls behind, a host gets its events
// at the next heartbeat at the latest.
type hostWaker struct {
	mu     sync.Mutex // guards all fields, and also subscription.first and subscription.end
	byHost map[statement.HostName]map[*subscription]struct{}
	next   uint64             // index of the next event to examine
	stop   context.CancelFunc // ends the goroutine, which runs while there is a subscription
}

// subscription registers one host's stream with a hostWaker.
type subscription struct {
	waker *hostWaker
	woken chan struct{}
	// The stream must still read the events with indexes in [first, end), because the waker found that they may concern
	// the host. If end is 0, there are no such events. The range says nothing about events that the waker has not
	// reached yet.
	first, end uint64
}

// subscribe registers a host's stream, starting at the given event index. The caller must call unsubscribe when the
// stream ends.
func (s *Server) subscribe(host statement.HostName, next uint64) (sub *subscription, unsubscribe func()) {
	w := &s.waker
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.byHost) == 0 {
		var ctx context.Context
		ctx, w.stop = context.WithCancel(context.Background())
		w.byHost = map[statement.HostName]map[*subscription]struct{}{}
		w.next = next
		go s.wakeHosts(ctx, next)
	}

	sub = &subscription{waker: w, woken: make(chan struct{}, 1)}
	if next < w.next {
		sub.first = next
		sub.end = w.next
	}
	if w.byHost[host] == nil {
		w.byHost[host] = map[*subscription]struct{}{}
	}
	w.byHost[host][sub] = struct{}{}

	return sub, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.byHost[host], sub)
		if len(w.byHost[host]) == 0 {
			delete(w.byHost, host)
		}
		if len(w.byHost) == 0 {
			w.stop()
		}
	}
}

// skip advances an event index past the events that are known not to concern the host.
func (sub *subscription) skip(next uint64) uint64 {
	sub.waker.mu.Lock()
	defer sub.waker.mu.Unlock()
	if next < sub.end {
		return max(next, sub.first)
	}
	sub.first = 0
	sub.end = 0
	return max(next, sub.waker.next)
}

// wake tells the stream that the events in [first, end) may concern its host. The caller holds the waker's mu.
func (sub *subscription) wake(first, end uint64) {
	if sub.end == 0 {
		sub.first = first
	}
	sub.end = end
	select {
	case sub.woken <- struct{}{}:
	default:
	}
}

// audience is the hosts that an event may concern.
type audience struct {
	all   bool
	hosts []statement.HostName
}

// wakeHosts follows the audit log from the given index and wakes the affected hosts' streams, until ctx ends.
func (s *Server) wakeHosts(ctx context.Context, next uint64) {
	for ctx.Err() == nil {
		events, grown, err := s.readEvents(next)
		var again <-chan time.Time
		end := next + uint64(len(events))
		// The events could not be read, so wake every stream. Each stream then tries to read them itself, and logs the
		// error.
		if err != nil {
			_ = s.cluster.ReadUnconfirmed(ctx, func(state *fsm.State) { end = max(end, state.Index()) })
			again = time.After(time.Second)
		}
		s.waker.wake(ctx, s.audiences(ctx, events), end)
		next = end
		if len(events) == batch {
			continue
		}
		select {
		case <-grown:
		case <-again:
		case <-ctx.Done():
		}
	}
}

// audiences returns the hosts to wake for each event. For an event about a request, those are the hosts that the
// request names. All hosts are woken if the request selects hosts by label, or is no longer in the state.
func (s *Server) audiences(ctx context.Context, events []event.Event) []audience {
	found := make([]audience, len(events))
	ofRequests := false
	for i, e := range events {
		_, isOfRequest := requestOf(e)
		found[i] = audienceOf(e)
		ofRequests = ofRequests || isOfRequest
	}
	if !ofRequests {
		return found
	}

	_ = s.cluster.ReadUnconfirmed(ctx, func(state *fsm.State) {
		for i, e := range events {
			if stem, is := requestOf(e); is {
				r, held := state.Request(stem.Request())
				found[i] = audience{all: !held || len(r.Body.Labels) > 0, hosts: r.Body.Hosts}
			}
		}
	})
	return found
}

// wake tells hosts' streams about the new events from index w.next up to, but not including, end. The audiences slice
// says which hosts each event concerns, in order. Events beyond the end of the slice wake all hosts.
//
// It does nothing if ctx has ended, because another wakeHosts goroutine may be in charge of w by then.
func (w *hostWaker) wake(ctx context.Context, audiences []audience, end uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	for _, a := range audiences {
		w.wakeOne(a, w.next+1)
	}
	if w.next < end {
		w.wakeOne(audience{all: true}, end)
	}
}

// wakeOne tells the streams of the given hosts to read the events in [w.next, end), and then advances w.next to end.
// The caller holds mu.
func (w *hostWaker) wakeOne(a audience, end uint64) {
	hosts := slices.Values(a.hosts)
	if a.all {
		hosts = maps.Keys(w.byHost)
	}
	for host := range hosts {
		for sub := range w.byHost[host] {
			sub.wake(w.next, end)
		}
	}
	w.next = end
}
