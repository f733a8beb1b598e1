package server

import (
	"container/list"
	"math"
	"net/http"
	"net/netip"
	"runtime"
	"sync"
	"time"
)

// These constants set how fast hostQueue admits connecting hosts. It admits them in rounds, and the quota is how many
// hosts it admits per CPU in each round. Opening a host's stream takes about 1 ms of CPU time, so even at maxQuota that
// work takes only 12 ms of a 25 ms round.
const (
	roundEvery   = 25 * time.Millisecond
	lateAfter    = 10 * time.Millisecond // a round delayed longer signals overload; even idle VMs have shorter delays
	starvedAfter = 50 * time.Millisecond
	minQuota     = 1.5
	maxQuota     = 12.0
	quotaStep    = 0.125
)

// hostQueue paces new connections from hosts, so that thousands of them at once cannot delay Raft or users. A timer
// starts a round every roundEvery, and each round admits a quota of hosts.
//
// If a round starts late, the CPUs are overloaded, so the quota is halved. Each round that starts on time raises the
// quota a little. If a round is very late, it admits only one host. Any more load would delay the heartbeats to the
// connected hosts, and they would all reconnect too.
//
// The host that arrived last is admitted first. The one that has waited longest is about to time out, so serving it
// would be wasted work. Source networks take turns, so that a flood from one network does not keep the others out.
type hostQueue struct {
	processors float64

	mu        sync.Mutex // guards the fields below, and every waitingHosts
	quota     float64
	left      int                            // how many more hosts this round admits
	nextRound chan struct{}                  // closed when the next group of hosts is admitted; nil if no timer is running
	turns     list.List                      // round-robin queue of *waitingHosts; the front is served next
	byNetwork map[netip.Prefix]*waitingHosts // the same waitingHosts, indexed by network
}

// waitingHosts holds the queued hosts that are connecting from one IPv4 address or IPv6 /64.
type waitingHosts struct {
	network netip.Prefix
	turn    *list.Element // this network's position in hostQueue.turns
	// admits holds each waiting host's func() callback, newest first. A removed element's value is set to nil.
	admits list.List
}

func newHostQueue(processors int) *hostQueue {
	return &hostQueue{processors: float64(processors), quota: maxQuota, left: maxQuota * processors,
		byNetwork: map[netip.Prefix]*waitingHosts{}}
}

// tryAdmit admits a host if this round has room for it.
func (q *hostQueue) tryAdmit() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.left == 0 {
		return false
	}
	q.left--
	q.schedule()
	return true
}

// join queues a host. When the host is admitted, admit() is called, and must not block. The caller must call leave()
// when it stops waiting; admit() is never called after that.
func (q *hostQueue) join(network netip.Prefix, admit func()) (leave func() (admitted bool)) {
	q.mu.Lock()
	defer q.mu.Unlock()

	hosts := q.byNetwork[network]
	if hosts == nil {
		hosts = &waitingHosts{network: network}
		hosts.turn = q.turns.PushFront(hosts)
		q.byNetwork[network] = hosts
	}
	place := hosts.admits.PushFront(admit)
	q.schedule()

	return func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		if place.Value == nil {
			return true
		}
		q.remove(hosts, place)
		return false
	}
}

// remove takes a host out of the queue. The caller holds mu.
func (q *hostQueue) remove(hosts *waitingHosts, place *list.Element) {
	hosts.admits.Remove(place)
	place.Value = nil
	if hosts.admits.Len() == 0 {
		q.turns.Remove(hosts.turn)
		delete(q.byNetwork, hosts.network)
	}
}

// schedule starts the timer for the next round of admissions, unless it is already running. The caller holds mu.
func (q *hostQueue) schedule() {
	if q.nextRound != nil {
		return
	}
	q.nextRound = make(chan struct{})
	due := time.Now().Add(roundEvery)
	time.AfterFunc(roundEvery, func() {
		// We estimate the CPU load from how late this function runs. But Go lets a timer's goroutine run ahead of other
		// waiting goroutines, which would hide the load. So first go to the back of the run queue.
		runtime.Gosched()
		q.startRound(time.Since(due))
	})
}

// startRound admits the next hosts, and schedules another round unless the queue is idle. It is idle when no host was
// waiting and the quota is back at its maximum.
func (q *hostQueue) startRound(late time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.nextRound)
	q.nextRound = nil
	q.admit(late)
	if q.turns.Len() > 0 || q.left < maxQuota*int(q.processors) || q.quota < maxQuota {
		q.schedule()
	}
}

// admit adjusts the quota, and admits that many hosts. The caller holds mu.
func (q *hostQueue) admit(late time.Duration) {
	if late > lateAfter {
		q.quota = max(minQuota, q.quota/2)
	} else {
		q.quota = min(maxQuota, q.quota+quotaStep)
	}
	q.left = int(math.Round(q.quota * q.processors))
	if late > starvedAfter {
		q.left = min(q.left, 1)
	}

	for ; q.left > 0 && q.turns.Len() > 0; q.left-- {
		hosts := q.turns.Front().Value.(*waitingHosts)
		q.turns.MoveToBack(hosts.turn)
		newest := hosts.admits.Front()
		newest.Value.(func())()
		q.remove(hosts, newest)
	}
}

// awaitRound blocks until the next round of admissions starts. It returns immediately if no host is waiting to connect.
func (q *hostQueue) awaitRound() {
	q.mu.Lock()
	next := q.nextRound
	isBusy := q.turns.Len() > 0
	q.mu.Unlock()
	if isBusy {
		<-next
	}
}

// inRounds wraps a handler so that hosts' HTTP requests are handled in groups while many hosts are connecting. Each
// request waits until hostQueue next admits hosts. That saves work, because every request needs a query to the leader,
// and requests that start together share one query. Users' requests do not wait.
func inRounds(handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		if c := connectionIn(r.Context()); c != nil && c.admittedBy != nil {
			c.admittedBy.awaitRound()
		}
		return handle(w, r)
	}
}
