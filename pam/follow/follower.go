package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// Reports holds this host's reports until a broker has taken them.
type Reports interface {
	ledger.Reports
	// Flush returns when the queued reports are on disk.
	Flush()
	// Send submits reports to a broker until ctx ends.
	Send(ctx context.Context, submit func(context.Context, statement.Proof) error)
	// HasWaiting reports whether any saved report is waiting for a broker.
	HasWaiting() bool
	// LastNumber returns this host's highest report sequence number so far. Once the queue is empty, the audit log
	// should have the host's reports up to this number.
	LastNumber() uint64
}

// Config holds a Follower's dependencies.
type Config struct {
	Ledger    *ledger.Ledger
	AgentDir  *storage.AgentDir
	Reports   Reports
	Chunks    Chunks // may be nil
	Uplink    link.Uplink
	Broker    string // host:port to dial in place of the policy's addresses; may be empty
	MachineID statement.Hash
	// HostKeys returns the keys that this machine's sshd shows, sorted. It is cheap while nothing changes.
	HostKeys func(context.Context) ([]statement.Key, error)
	Clock    clock.Clock
	Log      *slog.Logger
}

// Follower reads the stream of updates from one broker at a time. Its exported methods are safe for concurrent use.
type Follower struct {
	config     Config
	ledger     *ledger.Ledger
	agentDir   *storage.AgentDir
	clock      clock.Clock
	log        *slog.Logger
	throttle   *clock.Throttle
	states     hoststate.Feed
	connected  clock.Event
	connection connection
	warnings   warnings
	providers  providers
	hostKeys   atomic.Pointer[reportedKeys] // the sshd host keys last reported; nil until loaded from disk or reported
	sentForm   sentForm                     // how the last report was encoded; used only by the goroutine that sends reports

	shippers sync.WaitGroup
	shipping chan struct{} // a semaphore, so that only one shipChunks runs at a time

	readiness   atomic.Pointer[statement.Report] // the last readiness report submitted, or nil
	reportCount atomic.Pointer[statement.Proof]  // the latest signed statement of how many reports this host has sent, or nil

	// Only the goroutine that runs Follower.follow uses the fields below.
	receiver     *ledger.Receiver
	position     *uint64 // audit log index after which the next stream starts; nil to start over
	skipBrokers  int     // how many times this agent has moved on to another broker
	rival        rival
	enrolAgainAt time.Duration // boottime before which a refused enrolment is not retried
	poolRefusal  error         // the last refusal of a pool enrolment; returned again without retrying until enrolAgainAt
}

// New makes a follower, which dials nothing before Run.
func New(c Config) *Follower {
	f := &Follower{config: c, ledger: c.Ledger, agentDir: c.AgentDir, clock: c.Clock, log: c.Log,
		throttle: clock.NewThrottle(c.Clock), connected: clock.NewEvent(), shipping: make(chan struct{}, 1)}
	f.providers.wake = clock.NewEvent()
	f.providers.byName = map[statement.IssuerName]*provider{}
	f.receiver = c.Ledger.NewReceiver(c.Reports, f.reportLostBreakglass)
	return f
}

// Run follows the brokers, and reports the keys of sshd when they change, until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	tasks.Go(func() { f.watchHostKeys(ctx) })
	tasks.Go(func() { f.keepReportCount(ctx) })
	f.follow(ctx)
	tasks.Wait()
	f.shippers.Wait()
}

// Publish sends this host's state to the broker, together with a signed statement of how many reports the host has
// sent. It does not block. If the host is not connected, the state is sent once it is.
func (f *Follower) Publish(state hoststate.State) {
	state.Tally = f.reportCount.Load()
	f.states.Publish(state)
}

// Connected returns an event that is set whenever a new connection to a broker delivers its first heartbeat, and
// whenever a new policy revision arrives. Only one goroutine may wait for it.
func (f *Follower) Connected() clock.Event { return f.connected }

// follow keeps one stream open until ctx ends or the host is removed.
func (f *Follower) follow(ctx context.Context) {
	pauses := backoff.Pauses{First: firstPause, Max: lastPause}
	var logged string
	var logAgainAt time.Duration
	defer f.connection.stop()

	for ctx.Err() == nil && !f.ledger.IsRemoved() {
		before := f.position
		attempt, end := context.WithCancelCause(ctx)
		f.connection.begin(end)
		end(f.followOnce(attempt))
		err := context.Cause(attempt)
		if ctx.Err() != nil {
			return
		}

		err = f.regainContact(ctx, err)
		if f.position != before { // the stream delivered updates before it broke, so reset the backoff
			pauses.Reset()
		}
		if why := fmt.Sprint(err, causeOf(err)); why != logged || f.clock.Boot() > logAgainAt {
			f.log.Warn("not connected to a broker", "error", err, "cause", causeOf(err),
				"try", cmp.Or(link.RouteHint(err), "pim-hostd doctor"))
			logged = why
			logAgainAt = f.clock.Boot() + clock.LogPause
		}

		f.waitToDial(ctx, &pauses, err)
	}
}

// causeOf returns the underlying error of a *broker.Error, which has details such as the key, line or errno. It may
// return nil.
func causeOf(err error) error {
	var refusal *broker.Error
	if !errors.As(err, &refusal) {
		return nil
	}
	return refusal.Err
}

// proveTimeout is the time limit for verifying a broker's audit log, which the host does before it opens a stream. A
// busy broker makes hosts queue for their TLS handshakes, so the limit is generous. Giving up sooner would only add to
// the broker's load, because the host would then need two more handshakes.
const proveTimeout = watch.DeadAfter

func (f *Follower) route(chain policy.Chain) link.Route {
	return link.Route{Brokers: chain.Current().Brokers, Address: f.config.Broker, Skip: f.skipBrokers,
		Blocks: f.ledger.BlocksDigest(), Newest: chain.Ref().Hash, Known: chain.Deployment()}
}

// followOnce makes one connection to a broker that the current policy lists, and enrols the host if necessary. It then
// handles the broker's updates until the connection breaks, or until a new policy requires reconnecting.
func (f *Follower) followOnce(ctx context.Context) error {
	chain := f.ledger.Chain()
	route := f.route(chain)
	client, err := f.config.Uplink.Open(ctx, route, f.ledger.Enrolment().Identity)
	if err != nil {
		return err
	}
	defer client.Close()

	if err := f.waitUntilUnique(ctx, client); err != nil {
		return err
	}
	submitter := f.newSubmitter(client)
	if err := f.enrolOnce(ctx, submitter.submit); err != nil {
		return fmt.Errorf("%w: %w", errEnrolment, err)
	}

	// Do not wait until there is a report to send: stewards assume that a connected host has no newer revision.
	if f.brokersMayLackPolicy() {
		_ = f.handInPolicies(ctx, client) // a refusal becomes a finding, and the next report tries again
	}

	proveCtx, cancelProve := context.WithTimeout(ctx, proveTimeout)
	f.receiver.ProveNewAuditLog(client.AuditLogOnce(proveCtx))
	cancelProve()

	frames, err := client.Watch(ctx, f.position, &f.states)
	if err != nil {
		return err
	}
	defer frames.Close()

	ctx, stop := context.WithCancel(ctx)
	var sending sync.WaitGroup
	sending.Go(func() { f.config.Reports.Send(ctx, submitter.submit) })
	sending.Go(func() { f.fetchKeys(ctx, client) })
	// Unlike the two goroutines above, this one is not waited for before we reconnect. It reads recordings from the
	// disk, which may hang.
	f.shippers.Go(func() { f.shipChunks(ctx, route) })
	defer sending.Wait()
	defer stop()

	stream := f.receiver.NewStream(f.position == nil, client.AuditLog(ctx))
	limiter := newFrameLimiter(f.clock)
	for {
		limiter.wait(ctx)
		frame, err := frames.Next()
		if bad := new(watch.BadFrame); errors.As(err, &bad) {
			stream.Skip(bad)
		} else if err != nil {
			return err
		} else if err := stream.Take(frame); err != nil {
			f.prepareNextStream(err)
			return err
		}

		f.noteForKeys(frame)
		if frame.CopyAt.IsValid() {
			f.warnings.sawCopy(frame.CopyAt, f.clock.Boot())
		}
		if frame.Beat != 0 {
			submitter.tookHeartbeat(frame.Rules)
			f.warnings.sawHardLimit(frame.CeilingUntil)
		}
		if isFirstBeat := f.connection.tookFrame(frame.Beat != 0, f.clock.Boot()); isFirstBeat {
			f.connected.Set()
		}

		f.position = frames.Position()
		if frame.Policy != nil && f.ledger.Chain().Ref() != chain.Ref() && stream.HasList() {
			now := f.ledger.Chain()
			if !maps.Equal(route.Brokers, now.Current().Brokers) {
				return errPolicyChanged
			}
			// The brokers are unchanged, so keep the stream open. Otherwise every revision would make all hosts
			// reconnect at once.
			chain = now
			f.connected.Set()
		}
	}
}

// prepareNextStream decides from the error whether the next stream fetches the whole list of grants again, or uses
// another broker.
func (f *Follower) prepareNextStream(why error) {
	switch {
	case errors.Is(why, ledger.ErrStartOver):
		f.position = nil
	case errors.Is(why, ledger.ErrOldEpoch), errors.Is(why, ledger.ErrInvalidRemoval), errors.Is(why, ledger.ErrClocksDiffer):
		f.skipBrokers++
	}
}

// The rate limit on messages (frames) from a broker. An honest broker never reaches it: the initial list of active
// grants fits into the burst, and revocations arrive more slowly than this.
const (
	frameBurst      = 4096
	framesPerSecond = 50
)

// frameLimiter limits the rate at which the host handles messages (frames) from a broker. It measures time with the
// boottime clock.
type frameLimiter struct {
	clock  clock.Clock
	bucket *rate.Limiter
}

func newFrameLimiter(c clock.Clock) frameLimiter {
	return frameLimiter{c, rate.NewLimiter(framesPerSecond, frameBurst)}
}

// wait blocks until the rate limit allows one more frame, or ctx ends. No frame is dropped, because unread frames stay
// in the connection's buffers.
func (l frameLimiter) wait(ctx context.Context) {
	now := time.Unix(0, 0).Add(l.clock.Boot())
	if delay := l.bucket.ReserveN(now, 1).DelayFrom(now); delay > 0 {
		l.clock.Sleep(ctx, delay)
	}
}

// Findings returns the problems with this host's connection to the brokers and, through them, to identity providers.
func (f *Follower) Findings() []finding.Finding {
	return slices.Concat(f.warnings.list(f.clock.Boot()), f.warnings.hardLimitFinding(f.clock.Now()), f.disconnected(), f.providerFindings())
}
