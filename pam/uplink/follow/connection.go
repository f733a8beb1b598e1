package follow

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/uplink/link"
)

// Pauses between attempts to reach a broker. They vary at random, so that ten thousand hosts do not connect at once.
const (
	firstPause = 250 * time.Millisecond
	lastPause  = 10 * time.Second
	// lastEnrolPause is for an enrolment that brokers refuse, because each refusal stays in their record.
	lastEnrolPause = 10 * time.Minute
)

// Anybody on the host can run sudo and be refused. So refusals start at most extraDials attempts at once, and then one
// in each extraDialPause.
const (
	extraDials     = 3
	extraDialPause = 5 * time.Second
)

// quietLimit is how long a stream may bring no frame before this host doubts it.
const quietLimit = (watch.BeatEvery + 2) * time.Second

// Errors after which this host connects again of its own accord.
var (
	errPolicyChanged = errors.New("the policy changed; reconnecting with its list of brokers")
	errQuiet         = errors.New("a login or sudo run was refused while the broker was silent; reconnecting")
)

// newTokenHint is the cure for an enrolment that brokers refuse.
const newTokenHint = "on an operator's machine: pim-ssh host add NAME, with a name that pim-ssh host list does not " +
	"show; then on this host: pim-hostd join CODE"

// connection is how the follower is connected, for the goroutines that answer questions.
type connection struct {
	mu      sync.Mutex              // guards all fields, and is never held while anybody waits
	running bool                    // follow runs
	end     context.CancelCauseFunc // ends the present attempt; nil between two
	synced  bool                    // the present stream has brought its first beat
	frameAt time.Duration           // boottime of its last frame
	failure error                   // why the last attempt failed; nil from the next first beat on

	dial     chan struct{} // closed when follow is to dial at once; nil: nobody waits or asks
	asked    bool          // dial is closed
	settled  chan struct{} // closed at the next first beat or failure; nil: nobody waits
	nextDial time.Duration // boottime at which all extra dials are available again
}

// CatchUp is for a host that is about to refuse somebody. If the host has no working stream, it may not have heard of
// their grant: CatchUp has it dial at once, and waits until it has the brokers' list, the attempt fails, or ctx ends.
// It also waits for a provider's keys that a dossier lacks. It reports whether list or keys have come just now.
func (f *Follower) CatchUp(ctx context.Context) bool {
	hasList := f.awaitList(ctx)
	return f.awaitKeys(ctx) || hasList
}

func (f *Follower) awaitList(ctx context.Context) bool {
	settled := f.connection.dialNow(f.clock.Boot())
	if settled == nil || !clock.Await(ctx, settled) {
		return false
	}
	f.connection.mu.Lock()
	defer f.connection.mu.Unlock()
	return f.connection.synced
}

// dialNow asks for an attempt, and returns the channel that its outcome closes; nil if none is needed or allowed.
func (c *connection) dialNow(now time.Duration) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running || (c.synced && now-c.frameAt <= quietLimit) {
		return nil
	}
	if !c.asked {
		next := max(c.nextDial, now) + extraDialPause
		if next-now > extraDials*extraDialPause {
			return nil
		}
		c.nextDial = next
		c.asked = true
		close(c.dial)
	}
	if c.synced {
		c.end(errQuiet)
	}
	if c.settled == nil {
		c.settled = make(chan struct{})
	}
	return c.settled
}

// begin notes that an attempt begins, which end can stop.
func (c *connection) begin(end context.CancelCauseFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = true
	c.end = end
	c.dial = make(chan struct{})
	c.asked = false
}

// tookFrame notes a frame that was handled, and reports whether it was the stream's first beat.
func (c *connection) tookFrame(isBeat bool, now time.Duration) (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frameAt = now
	if !isBeat || c.synced {
		return false
	}
	c.synced = true
	c.failure = nil
	if c.asked { // whoever asked has the list now
		c.dial = make(chan struct{})
		c.asked = false
	}
	c.settle()
	return true
}

// ended notes why an attempt is over, and returns the channel that is closed when the next one is to begin at once.
func (c *connection) ended(why error) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end = nil
	c.synced = false
	if !errors.Is(why, ledger.ErrStartOver) && !errors.Is(why, errPolicyChanged) && !errors.Is(why, errQuiet) {
		c.failure = why
		c.settle()
	}
	return c.dial
}

// stop notes that follow has returned.
func (c *connection) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	c.settle()
}

// settle wakes those who wait in CatchUp. The caller holds mu.
func (c *connection) settle() {
	if c.settled != nil {
		close(c.settled)
		c.settled = nil
	}
}

// waitToDial waits for about the next pause, or until somebody needs a stream now.
func (f *Follower) waitToDial(ctx context.Context, pauses *backoff.Pauses, why error) {
	pauses.Max = lastPause
	if isRefusedEnrolment(why) {
		pauses.Max = lastEnrolPause
	}
	select {
	case <-ctx.Done():
	case <-f.connection.ended(why):
	case <-f.clock.After(backoff.Jitter(pauses.Next())):
	}
}

// refusalIn returns what brokers answered when they were reached and said no, or nil.
func refusalIn(err error) *broker.Error {
	var refusal *broker.Error
	if !errors.As(err, &refusal) || refusal.Kind == broker.Unavailable {
		return nil
	}
	return refusal
}

// disconnected returns a finding while this host would not hear of a new grant or a revocation.
func (f *Follower) disconnected() []finding.Finding {
	c := &f.connection
	c.mu.Lock()
	failure := c.failure
	quiet := c.synced && f.clock.Boot()-c.frameAt > quietLimit
	c.mu.Unlock()
	found := finding.Finding{ID: finding.BrokersUnheard, Where: "agent", Next: "pim-hostd doctor", Kind: finding.Connection,
		Fails: finding.EveryPart}
	switch refusal := refusalIn(failure); {
	case f.ledger.IsRemoved(), failure == nil && !quiet:
		return nil
	case quiet:
		found.What = "the broker has stopped sending heartbeats to this host"
	case errors.Is(failure, link.ErrDown):
		found.ID = finding.UplinkDown
		found.What = failure.Error()
		found.Next = link.DownHint
	case isRefusedEnrolment(failure):
		found.ID = finding.BrokersRefuse
		found.What = "the brokers refuse this machine's enrolment: " + refusal.Msg
		found.Next = newTokenHint
		if f.isInPool() {
			found.Next = cmp.Or(refusal.Hint, poolHint)
		}
	case errors.Is(failure, ledger.ErrOldEpoch), errors.Is(failure, ledger.ErrInvalidRemoval):
		found.ID = finding.NotFollowing
		found.What = failure.Error()
		found.Next = "journalctl -u pim-hostd | grep " +
			"'not connected'"
	case refusal != nil:
		found.ID = finding.BrokersRefuse
		found.What = "the brokers refuse this host: " + refusal.Msg
		found.Next = cmp.Or(refusal.Hint, "on an operator's machine: pim-ssh host list")
	case broker.KindOf(failure) == broker.Unavailable:
		found.What = "this host cannot reach any broker: " + failure.Error()
		found.Next = cmp.Or(link.RouteHint(failure), found.Next)
	default:
		found.ID = finding.NotFollowing
		found.What = failure.Error()
		found.Next = "journalctl -u pim-hostd | grep " +
			"'not connected'"
	}
	return []finding.Finding{found}
}
