package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// hostWaker reads the log once for the streams of all hosts, and wakes those that an event may concern. Otherwise each
// of ten thousand streams would read each of ten thousand reports.
//
// It only saves work. A stream decides for itself what its host gets, and before each beat it reads all events that the
// waker has not looked at. So a waker that is behind delays a frame until the next beat at most.
type hostWaker struct {
	mu     sync.Mutex // guards all fields, and first and end of each subscription
	byHost map[statement.HostName]map[*subscription]struct{}
	next   uint64             // events before this index were looked at, or came before every subscription
	stop   context.CancelFunc // ends the goroutine, which runs while there is a subscription
}

// subscription is one stream's place in a hostWaker.
type subscription struct {
	waker *hostWaker
	woken chan struct{}
	// Of the events that the waker has looked at and the stream has not, only those from first to before end may concern
	// the host. With end 0 none does.
	first, end uint64
}

// subscribe adds a host's stream that goes on from event next. The caller calls unsubscribe when the stream ends.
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

// skip returns the first index from next on of an event that may concern the host.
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

// wake notes that the events from first to before end may concern the host. The caller holds the waker's mu.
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

// wakeHosts follows the log from event next until ctx ends.
func (s *Server) wakeHosts(ctx context.Context, next uint64) {
	for ctx.Err() == nil {
		events, grown, err := s.readEvents(next)
		var again <-chan time.Time
		end := next + uint64(len(events))
		if err != nil { // the streams try for themselves, and log the error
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

// audiences returns the audience of each event. Where the state cannot say which hosts a request names, it is all.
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

// wake wakes the audiences of the events from w.next on, and all hosts for the events after those and before end. It
// does nothing for a goroutine that was stopped: another may run.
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

// wakeOne wakes the audience of the events from w.next to before end. The caller holds mu.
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
