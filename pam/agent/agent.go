package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/link"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// Units runs the processes of each grant in a unit and ends them when the window is over, whether or not the agent
// lives. units.Systemd implements it. Open is idempotent and keeps a unit that is active already. Close returns when no
// process in the unit lives. Cgroup finds a unit's cgroup without asking another process; it returns false when there
// is no such unit.
type Units interface {
	Open(ctx context.Context, w system.Window) (system.Cgroup, error)
	Cgroup(stem broker.Stem) (system.Cgroup, bool)
	Close(ctx context.Context, stem broker.Stem) error
	Stems(ctx context.Context) ([]broker.Stem, error)
}

// Config is the machine as the agent sees it. All fields are needed unless they say otherwise.
type Config struct {
	Spool        *spool.Spool
	RunDir       string // /run/pim-ssh
	EnforcingDir string // exists when this host refuses; /var/lib/pim-ssh/enforcing
	MachineID    statement.Hash
	BootID       string
	// which this machine's sshd shows, sorted; cheap while nothing changes
	HostKeys func(context.Context) ([]statement.Key, error)
	Clock    clock.Clock
	Random   io.Reader
	Log      *slog.Logger
	Units    Units
	Tools    sudoers.Tools
	Names    groups.NameService
	OwnProcs string                                                  // the agent's own cgroup.procs; see cgrouplock.go
	Lookup   func(account statement.Account) (uid uint32, err error) // the machine's own user database
	Helper   uint32                                                  // uid of pim-principals
	Exempt   func() []statement.Account                              // accounts whose sudo rules enforce keeps
	// host:port to dial in place of the policy's addresses; may be empty
	Broker string
	// Uplink is the process that talks to brokers.
	Uplink link.Uplink
	// ApplyPolicy brings /etc in step with the policy in the spool. It is called after each new revision, one call at a
	// time, and may be nil.
	ApplyPolicy func(ctx context.Context) error
	// NewObserver is called by New, when the ledger is loaded and before anything is ended.
	NewObserver func(*Agent) (Observer, error)
	Beat        func() // called while the loop works: at least each 30 s, at most each second. It may be nil

	Hierarchies []system.Hierarchy // of cgroups, where logind keeps its sessions
}

// Agent is pim-hostd at run time. New recovers what an earlier agent left, Run serves until its context ends.
type Agent struct {
	Config
	*ledger.Follower
	loopFields
	openings     *ledger.Index
	removedRules removedRules
	sessions     *sessions.Registry
	groups       *groups.Records
	observer     Observer
	terminals    *Notifier
	lock         *os.File
	limits       limits
	progress     progress
	status       func() string // Sockets.Status

	reload        clock.Event // buffered: read the spool again
	applying      sync.Mutex  // one call of ApplyPolicy at a time
	startExpected clock.Event // buffered: somebody is about to start something

	startLikelyUntil atomic.Int64 // boottime until which a start is likely
	lastMove         atomic.Int64 // boottime at which somebody was last put into a session

	reconciled sync.Cond // broadcast after every whole round of the loop; its L guards rounds
	rounds     uint64    // whole rounds; interrupted ones do not count
}

// loopFields are what only the loop reads and writes.
type loopFields struct {
	// extending lists the extensions of each grant, as they were when the loop's round began. Each change starts
	// another round.
	extending   map[broker.GrantID][]*ledger.Entry
	maySudo     map[statement.Account]bool // who may run sudo, as the loop's round began
	lostRights  lostRights
	idleRound   bool          // the timer, not an event, started this round, and nothing is about to end
	signalledAt time.Duration // boottime of the last call of Beat; 0 before the first
}

const (
	sudoersDir  = "sudoers.d"
	openDir     = "open"
	sessionsDir = "sessions"
	lockFile    = "agent.lock"
)

// New reads the spool, takes the machine's one agent lock, and first of all ends what a dead agent left overdue. The
// caller closes the agent when Run has returned.
func New(ctx context.Context, c Config) (*Agent, error) {
	a := &Agent{Config: c, reload: clock.NewEvent(), startExpected: clock.NewEvent(),
		terminals: NewNotifier(c.Log),
		openings:  ledger.NewIndex(), limits: defaultLimits()}
	a.Follower = &ledger.Follower{Config: ledger.Config{
		Store: &ledger.Store{Spool: c.Spool, Clock: c.Clock, Log: c.Log, Random: c.Random, Wake: clock.NewEvent(),
			Throttle: clock.NewThrottle(c.Clock)},
		HostKeys: c.HostKeys, Broker: c.Broker, Uplink: c.Uplink, BootID: c.BootID, MachineID: c.MachineID,
		PolicyChanged: clock.NewEvent(), StateChanged: clock.NewEvent(),
	}}
	a.reconciled.L = &sync.Mutex{}
	_, err := os.Stat(filepath.Join(c.RunDir, sudoersDir))
	first := errors.Is(err, fs.ErrNotExist) // since the machine started
	for dir, mode := range map[string]os.FileMode{"": 0o755, sudoersDir: 0o750, openDir: 0o700, sessionsDir: 0o700} {
		if err := os.MkdirAll(filepath.Join(c.RunDir, dir), mode); err != nil {
			return nil, fmt.Errorf("agent: %w", err)
		}
	}
	a.groups = &groups.Records{RunDir: c.RunDir, Names: c.Names, Log: c.Log, Lookup: c.Lookup, IsShared: a.isGrantOnly}
	if err := a.groups.Prepare(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if a.lock, err = takeAgentLock(filepath.Join(c.RunDir, lockFile)); err != nil {
		return nil, err
	}
	if err := a.recover(ctx); err != nil {
		return nil, errors.Join(err, a.lock.Close())
	}
	if !first {
		a.removedRules.before = lastChange(filepath.Join(c.RunDir, sudoersDir))
	}
	return a, nil
}

// takeAgentLock makes a second agent exit: two agents would open and end the same grants.
func takeAgentLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another pim-hostd runs on this machine: systemctl status pim-hostd: %w",
			err), f.Close())
	}
	return f, nil
}

// Close releases the lock, also when a child process that is just being started has the lock file open too. What is on
// the machine for open grants stays: windows end without the agent.
func (a *Agent) Close() error {
	return errors.Join(unix.Flock(int(a.lock.Fd()), unix.LOCK_UN), a.lock.Close())
}

// Reload makes the loop read the spool again.
func (a *Agent) Reload() { a.reload.Set() }

// Run serves the sockets, follows the brokers, and opens and ends grants until ctx ends. It also runs the caller's
// tasks. These may take a while to end, as a program that checks the machine does: so they end first, and the agent
// answers questions meanwhile. Questions that come later wait in the socket for the next agent, and not for long.
func (a *Agent) Run(ctx context.Context, s Sockets, tasks ...func(context.Context)) error {
	a.status = s.Status
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	answers, shut := context.WithCancel(context.WithoutCancel(ctx))
	defer shut()
	var slow, group sync.WaitGroup
	for _, part := range append([]func(context.Context){a.Follow, a.applyPolicies, a.ReportHostKeys, a.keepBlocks}, tasks...) {
		slow.Go(func() { part(ctx) })
	}
	for _, part := range []func(context.Context){a.loop, a.keepCgroupLockFast, a.terminals.Run} {
		group.Go(func() { part(answers) })
	}
	group.Go(func() {
		<-ctx.Done()
		slow.Wait()
		shut()
	})
	err := a.serve(answers, s)
	stop()
	group.Wait()
	return err
}

// applyPolicies keeps the machine in step with policy, also with revisions that came while no agent ran.
func (a *Agent) applyPolicies(ctx context.Context) {
	for a.ApplyPolicy != nil {
		var retry <-chan time.Time
		ref := a.Ledger.Facts().Chain.Ref()
		if !a.Spool.HasRef(spool.AppliedPolicyFile, ref) {
			err := a.RepairEtc(ctx)
			if err == nil {
				a.Spool.Lock()
				err = a.Spool.PutJSON(ref, spool.AppliedPolicyFile)
				a.Spool.Unlock()
				a.observer.PrivilegesChanged()
			}
			if err != nil && ctx.Err() == nil {
				a.Log.Error("this machine is not in step with policy, trying again", "revision", ref.Revision, "error",
					err)
				retry = a.Clock.After(longPause)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-a.PolicyChanged:
		case <-retry:
		}
	}
}

// RepairEtc calls ApplyPolicy, one call at a time.
func (a *Agent) RepairEtc(ctx context.Context) error {
	a.applying.Lock()
	defer a.applying.Unlock()
	return a.ApplyPolicy(ctx)
}

// loop is the only goroutine that opens and ends grants.
func (a *Agent) loop(ctx context.Context) {
	for {
		a.progress.busySince.Store(int64(a.Clock.Boot()))
		pause := a.reconcile(ctx)
		a.progress.busySince.Store(0)
		select {
		case <-ctx.Done():
			return
		case <-a.Wake:
		case <-a.reload:
			if err := a.rereadSpool(); err != nil {
				a.Log.Error("spool not read again; what was known stays in force", "error", err)
			}
		case <-a.Clock.After(pause):
			a.idleRound = pause >= shortPause // else it is time for something
		}
	}
}

// Bounds on how long the loop sleeps: while a grant is open it notices within a second that somebody set the wall
// clock.
const (
	shortPause = time.Second
	longPause  = 30 * time.Second
)

// In a round that only the timer started, the loop pauses after each batch of grants. A start that comes meanwhile then
// shares its CPU with less than a millisecond of the loop's work, also beside ten thousand grants.
const (
	batchSize  = 100
	yieldPause = 200 * time.Microsecond
	// how long one snapshot of the clocks and the ledger is used for several grants
	snapshotLife = time.Millisecond
)

// reconcile makes the machine agree with the ledger. It ends grants before it opens any, and returns how long nothing
// will change by time alone.
func (a *Agent) reconcile(ctx context.Context) time.Duration {
	select {
	case <-a.Wake: // this round handles whatever it was for
		a.idleRound = false
	default:
	}
	a.AdvanceCertainTime()
	a.raiseNewestTime()
	a.extending, a.maySudo = a.Ledger.Extensions(), a.accountsWithSudo()
	a.checkNewRevision() // after accountsWithSudo: what it closes for a moment must bring no hidden rules back
	pause, whole := a.endSessionsWithoutRights(ctx), true
	var due []ledger.EntryWithStem // to be opened, or put right
	s, looked := a.Snapshot(), 0
	a.Ledger.Each(func(stem broker.Stem, e *ledger.Entry) {
		if looked++; looked%batchSize == 0 && a.idleRound && len(a.Wake) == 0 && len(a.reload) == 0 {
			<-a.Clock.After(yieldPause)
		}
		if a.Clock.Wall().Sub(s.Wall).Abs() > snapshotLife { // most take a microsecond, and an end half a second
			s = a.Snapshot()
			a.signalAlive(s.Boot)
		}
		a.warnBeforeEnd(s, stem, e)
		pause = min(pause, a.endIfOver(ctx, s, stem, e))
		if _, rest := a.untilDue(s, e); rest > 0 {
			pause = min(pause, rest)
		} else {
			due = append(due, ledger.EntryWithStem{Stem: stem, Entry: e})
		}
	})
	nextChange := a.Clock.Boot() + pause
	for i, e := range due {
		s := a.Snapshot()
		if len(a.Wake) > 0 || len(a.reload) > 0 || i > 0 && s.Boot >= nextChange {
			// perhaps an end, which goes before all openings
			pause, whole = 0, false
			break
		}
		a.signalAlive(s.Boot)
		// a revision may have many to open anew
		pause = min(pause, a.endIfOver(ctx, s, e.Stem, e.Entry), a.openIfDue(ctx, e.Entry),
			a.endSessionsWithoutRights(ctx))
	}
	a.removeEndedSessions()
	a.Forget()
	a.dropIdleDossiers()
	if whole {
		a.reconciled.L.Lock()
		a.rounds++
		a.reconciled.L.Unlock()
		a.reconciled.Broadcast()
	}
	a.signalAlive(a.Clock.Boot())
	a.idleRound = false
	return pause
}

// signalAlive calls Beat at most once a second, because each call wakes PID 1.
func (a *Agent) signalAlive(now time.Duration) {
	if a.progress.busySince.Load() != 0 { // the loop has done one more step
		a.progress.busySince.Store(int64(now))
	}
	if a.Beat == nil || a.signalledAt != 0 && now-a.signalledAt < shortPause {
		return
	}
	a.signalledAt = now
	a.Beat()
}

// awaitRound waits until the loop has gone through the whole ledger once more, or until ctx ends: a login may arrive
// in the moment in which its grant is being opened.
func (a *Agent) awaitRound(ctx context.Context) {
	a.reconciled.L.Lock() // so that no round ends between the look at rounds and the wait
	defer a.reconciled.L.Unlock()
	stop := context.AfterFunc(ctx, func() {
		a.reconciled.L.Lock()
		defer a.reconciled.L.Unlock()
		a.reconciled.Broadcast()
	})
	defer stop()
	for from := a.rounds; a.rounds < from+2 && ctx.Err() == nil; { // the next one may have begun before us
		a.Wake.Set()
		a.reconciled.Wait()
	}
}

// raiseNewestTime remembers the newest time this host has seen, so that a clock set back later starts nothing. This
// regular write also shows whether the disk still takes writes.
func (a *Agent) raiseNewestTime() {
	m := a.Clock.Moment()
	newest := a.Ledger.NewestStatement(m.Now())
	a.Ledger.Lock()
	newest = max(newest, a.Ledger.NewestTime)
	raised := newest >= a.Ledger.NewestTime.Add(clock.MaxBehind/2) || a.Ledger.NewestTime == 0
	if raised {
		a.Ledger.NewestTime = newest
	}
	due := raised || a.Ledger.Disk != nil && m.Boot >= a.TryDisk
	a.Ledger.Unlock()
	if due {
		a.writeNewestTime(newest)
	}
}

// writeNewestTime writes the newest time to disk. While the disk takes nothing, nothing starts: an end that only memory
// holds would be undone by the next agent.
func (a *Agent) writeNewestTime(newest statement.Time) {
	a.Spool.Lock()
	err := a.Spool.PutTime(spool.NewestTimeFile, newest)
	a.Spool.Unlock()
	a.HandleDiskError(err)
}

// rereadSpool takes the spool's present content into the ledger. It never walks policy back and never forgets an end.
func (a *Agent) rereadSpool() error {
	a.Spool.Lock() // over both disk and ledger, as TakeDossier does
	defer a.Spool.Unlock()
	c, err := a.Spool.Load()
	if err != nil {
		return err
	}
	h := ledger.ContactAt(c.Heard, a.Clock)
	a.Ledger.Lock()
	defer a.Ledger.Unlock()
	if c.Chain.Ref().Revision < a.Ledger.Chain.Ref().Revision {
		return fmt.Errorf("the spool holds policy revision %d, known is %d", c.Chain.Ref().Revision,
			a.Ledger.Chain.Ref().Revision)
	}
	fresh := ledger.NewLedger(c, h)
	maps.Copy(a.Ledger.Ended, fresh.Ended)
	for stem, e := range fresh.Entries {
		old, known := a.Ledger.Entries[stem]
		if !known {
			a.Ledger.Entries[stem] = e
			continue
		}
		old.Proof = e.Proof
		if old.Ended == nil {
			old.Ended = e.Ended
		}
	}
	for stem, e := range a.Ledger.Entries {
		if _, kept := fresh.Entries[stem]; !kept && e.Ended == nil && !e.DossierNotOnDisk {
			e.Refused = errors.New("its dossier is no longer in the spool")
		}
	}
	a.Ledger.Chain, a.Ledger.NewestTime, a.Ledger.Halt = fresh.Chain, max(a.Ledger.NewestTime, fresh.NewestTime),
		fresh.Halt
	if fresh.Contact.Wall != 0 {
		a.Ledger.Contact = fresh.Contact
	}
	a.Ledger.LogClosed(a.Log, a.Clock.Now())
	if fresh.Halt != nil {
		a.Log.Error("granting has stopped on this host", "why", fresh.Halt)
	}
	a.Log.Info("spool read", "policy", a.Ledger.Chain.Ref().Revision, "dossiers", len(c.Dossiers))
	return nil
}
