package follow

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/uplink/link"
)

// Pauses between attempts to reach a broker. They vary at random, so that ten thousand hosts do not connect at once.
const (
	firstPause = 250 * time.Millisecond
	lastPause  = 10 * time.Second
	// lastEnrolPause is the maximum backoff while the brokers refuse this host's enrolment. It is long because every
	// refused attempt adds a permanent entry to the audit log.
	lastEnrolPause = 10 * time.Minute
)

// Before the host refuses a login or sudo run, it may try to reach a broker at once (see CatchUp). Any user on the host
// can trigger that, so these attempts are rate limited: extraDials in a burst, and then one every extraDialPause.
const (
	extraDials     = 3
	extraDialPause = 5 * time.Second
)

// quietLimit is how long a stream may go without a frame before this host suspects that it is broken.
const quietLimit = (watch.BeatEvery + 2) * time.Second

// Reasons for which this host closes a stream itself and reconnects.
var (
	errPolicyChanged = errors.New("the policy changed; reconnecting with its list of brokers")
	errQuiet         = errors.New("a login or sudo run was refused while the broker was silent; reconnecting")
)

// newTokenHint says how to fix an enrolment that the brokers refuse.
const newTokenHint = "on an operator's machine: pim-ssh host add NAME, with a name that pim-ssh host list does not " +
	"show; then on this host: pim-hostd join CODE"

// connection is the follower's connection state, shared with the goroutines that answer sshd and sudo.
type connection struct {
	mu      sync.Mutex              // guards all fields, and is never held while anybody waits
	running bool                    // Follower.follow is running
	end     context.CancelCauseFunc // cancels the current attempt; nil between attempts
	synced  bool                    // the current stream has delivered its first heartbeat
	frameAt time.Duration           // boottime of the stream's last frame
	failure error                   // why the last attempt failed; cleared by the next heartbeat

	dial    chan struct{} // closed to trigger an immediate connection attempt; nil before the first attempt
	asked   bool          // the dial channel is already closed
	settled chan struct{} // closed when a connection attempt gets its first heartbeat or fails; nil if nobody is waiting
	// The rate limiter for dialNow, as a boottime. Each attempt moves it extraDialPause further into the future, and
	// dialNow refuses attempts while it is too far ahead. Once this time has passed, a full burst is allowed again.
	nextDial time.Duration
}

// CatchUp tries to bring the host up to date before it refuses a user, because the user may have a grant that the host
// has not received yet. It returns true if new data has just arrived, in which case the caller should check the user's
// access again.
//
// If the host has no working connection, CatchUp connects to a broker at once. It waits until the list of active grants
// arrives, the attempt fails, or ctx ends. If a grant cannot be verified without an identity provider's keys, it waits
// for those keys too.
func (f *Follower) CatchUp(ctx context.Context) bool {
	hasList := f.awaitList(ctx)
	return f.awaitKeys(ctx) || hasList
}

func (f *Follower) awaitList(ctx context.Context) bool {
	settled := f.connection.dialNow(f.clock.Boot())
	return settled != nil && clock.Await(ctx, settled) && f.IsSynced()
}

// dialNow requests an immediate connection attempt, and returns a channel that is closed when it succeeds or fails. It
// returns nil if no attempt is needed or allowed.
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

// begin notes the start of a connection attempt. end cancels the attempt.
func (c *connection) begin(end context.CancelCauseFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = true
	c.end = end
	c.dial = make(chan struct{})
	c.asked = false
}

// tookFrame notes that a frame was handled, and reports whether it was the stream's first heartbeat.
func (c *connection) tookFrame(isBeat bool, now time.Duration) (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.frameAt = now
	if !isBeat || c.synced {
		return false
	}

	c.synced = true
	c.failure = nil
	if c.asked { // The current connection works now, so cancel dialNow's pending request to reconnect.
		c.dial = make(chan struct{})
		c.asked = false
	}
	c.settle()
	return true
}

// ended records that a connection attempt has ended, and why. It returns the channel that dialNow closes when the next
// attempt should start without the usual backoff.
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

// stop notes that Follower.follow has returned.
func (c *connection) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	c.settle()
}

// settle wakes the goroutines that are waiting in CatchUp for the outcome of a connection attempt. The caller holds mu.
func (c *connection) settle() {
	if c.settled != nil {
		close(c.settled)
		c.settled = nil
	}
}

// waitToDial waits for the next backoff pause, with jitter, or until CatchUp asks for a stream.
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

// refusalIn returns the brokers' refusal in err, or nil if err is another error or they were unavailable.
func refusalIn(err error) *broker.Error {
	var refusal *broker.Error
	if !errors.As(err, &refusal) || refusal.Kind == broker.Unavailable {
		return nil
	}
	return refusal
}

// disconnected returns a finding if the host has no working connection to a broker, and so would miss new grants and
// revocations.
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
	case errors.Is(failure, policy.ErrFork):
		found.ID = finding.NotFollowing
		found.What = failure.Error()
		found.Next = strandedHint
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
