package ledger

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/blocklist"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/link"
)

// Config holds the ledger's dependencies. Every field is required.
type Config struct {
	AgentDir     *storage.AgentDir
	RunDir       string             // /run/pim-ssh
	EnforcingDir string             // /var/lib/pim-ssh/enforcing, which exists while this host enforces
	MachineID    statement.Hash     // see HashMachineID
	BootID       string             // the kernel's boot ID
	Hierarchies  []system.Hierarchy // the cgroup hierarchies in which logind keeps its sessions
	KeyFetcher   link.KeyFetcher
	Limits       Limits
	Clock        clock.Clock
	Random       io.Reader
	Log          *slog.Logger
}

// Ledger is everything that this host knows about grants. It is safe for concurrent use, and its methods return copies.
//
// It is changed by the Receiver, the agent (EndExpired, Maintain, Prune, Reload, SetAccount), pam/follow
// (FetchKeys) and pam/doctor/health (SetFindings, SetSudoError).
//
// To hold both mutexes, lock l.saving before l.mu. The only callback from another package that runs with either of them
// held is the function that is passed to Find.
type Ledger struct {
	config    Config
	agentDir  *storage.AgentDir
	clock     clock.Clock
	log       *slog.Logger
	lockFile  *os.File
	enrolment storage.Enrolment
	blocks    *blocklist.List

	changed, policyChanged clock.Event

	enforcingDisk storage.Waiter
	wasEnforcing  atomic.Bool // the last value that was read from the disk

	// The "saving" mutex is held while a change is made both on disk and in memory, so that Reload and Prune never see
	// only half of it. It also guards the "forgotten" field.
	//
	// Code that answers sshd or sudo must never take this mutex, because its holder may be checking signatures or
	// waiting for the disk.
	saving    sync.Mutex
	forgotten storage.Forgotten

	// The next two fields need no lock: only Maintain and Prune use them, and both run in the agent's loop.
	certain      certainTime
	nextExpiryAt time.Duration // boottime of the next search for expired tombstones

	// mu guards all fields below. It is never held while writing to the state directory. Nor is it held while checking
	// signatures, except when the policy changes.
	mu         sync.RWMutex
	host       broker.Host
	chain      policy.Chain
	epoch      storage.Epoch
	checkpoint *logtree.Signed // the newest audit log checkpoint that this host has verified, or nil
	// A grant proof is never dropped while its grant has units in systemd or files in /run.
	dossiers   map[broker.Stem]*heldDossier
	tombstones map[statement.Hash]storage.Tombstone // keyed by request hash; includes requests whose grant proof never arrived
	contact    Contact
	skew       statement.Seconds
	rules      int64
	newestTime statement.Time
	stops      stopReasons
	needsList  bool // no session may start until a broker has sent its list of active grants; see disk.go
	findings   Findings
	warnings   map[finding.ID]finding.Finding
	keyCopies  map[statement.IssuerName]keyCopy
	keyErrors  map[statement.IssuerName]error // the result of each provider's last fetch
}

// Open locks out other agents, reads the state directory and verifies every grant proof in it. The caller calls Close.
func Open(c Config) (*Ledger, error) {
	lockFile, err := lockOutOtherAgents(c.RunDir)
	if err != nil {
		return nil, err
	}

	l := &Ledger{
		config:        c,
		agentDir:      c.AgentDir,
		clock:         c.Clock,
		log:           c.Log,
		lockFile:      lockFile,
		changed:       clock.NewEvent(),
		policyChanged: clock.NewEvent(),
		dossiers:      map[broker.Stem]*heldDossier{},
		warnings:      map[finding.ID]finding.Finding{},
	}

	var saved storage.Contents
	err = l.agentDir.TakeOver(c.RunDir)
	if err == nil {
		saved, err = l.agentDir.Load()
	}
	if err == nil {
		err = l.agentDir.CheckMachine(c.MachineID)
	}
	if err == nil {
		l.contact, err = l.loadContact(saved.Contact)
	}
	if err == nil {
		l.certain, err = l.loadCertainTime(saved.CertainTime)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}

	l.enforcingDisk.Patience = enforcingPatience
	l.wasEnforcing.Store(l.readEnforcing())
	l.enrolment = saved.Enrolment
	l.host = saved.Enrolment.Host
	l.chain = saved.Chain
	l.epoch = saved.Epoch
	l.checkpoint = l.loadCheckpoint(saved.Chain)
	l.loadNewestTime(saved)
	// Save the boottime of the last contact, so that its age does not depend on the wall clock after a restart.
	l.saveBoottime(contactFile, l.contact.Wall, l.contact.Boot)
	l.tombstones = saved.Tombstones
	l.forgotten = saved.Forgotten
	if saved.NewestTimeRemoved {
		l.rewindForgotten(l.clock.Now())
	}

	l.stops = stopReasons{hostRemoved: saved.Removed, epochDamaged: saved.EpochError, policyBroken: saved.PolicyError}
	if saved.PolicyError != nil {
		l.log.Error("granting has stopped on this host", "why", saved.PolicyError)
	}
	if saved.Removed != nil {
		l.log.Error("granting has stopped on this host", "why", saved.Removed, "try", storage.RemovedHint)
	}

	for stem, d := range saved.Dossiers {
		h := l.hold(d, l.proveSaved(saved, stem))
		l.logIfRefused(h)
	}
	l.keyCopies = l.loadKeyCopies()
	l.keyErrors = map[statement.IssuerName]error{}

	l.blocks = blocklist.Open(blocklist.Config{
		StateDir:    filepath.Dir(c.EnforcingDir),
		RunDir:      c.RunDir,
		CountFile:   l.agentDir.Path(storage.BlockCountFile),
		Hierarchies: c.Hierarchies,
		IsEnforcing: l.IsEnforcing,
		Clock:       c.Clock,
		Log:         c.Log,
	})
	l.blocks.Sync(l.chain.Current())

	l.agentDir.Reserve()
	l.saveNewestTime(max(l.newestTime, l.clock.Now()))
	l.checkUpToDate() // must follow a write, which shows whether the disk is writable
	l.proveWaiting()
	return l, nil
}

// lockOutOtherAgents makes a second agent exit: two would write the same state directory, and open and end the same
// grants.
func lockOutOtherAgents(runDir string) (*os.File, error) {
	if err := os.MkdirAll(runDir, 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(runDir, "agent.lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		err = fmt.Errorf("another pim-hostd is already running on this machine (see systemctl status pim-hostd): %w", err)
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Close releases the lock that keeps a second agent from running. It unlocks explicitly, because closing the file is
// not enough while a newly forked child process still has it open.
func (l *Ledger) Close() error {
	return errors.Join(unix.Flock(int(l.lockFile.Fd()), unix.LOCK_UN), l.lockFile.Close())
}

var errNotInAgentDir = errors.New("its grant proof is no longer in the state directory")

// Reload reads the state directory again. It never returns to an older policy, and never forgets that a grant ended.
func (l *Ledger) Reload() error {
	defer l.proveWaiting()
	l.saving.Lock()
	defer l.saving.Unlock()

	saved, err := l.agentDir.Load()
	if err != nil {
		return err
	}
	onDisk := saved.Chain.Ref().Revision
	known := l.Chain().Ref().Revision
	if onDisk < known {
		return fmt.Errorf("the state directory has policy revision %d, which is older than the current revision %d", onDisk, known)
	}

	proved := map[broker.Stem]Grant{}
	for stem := range saved.Dossiers {
		proved[stem] = l.proveSaved(saved, stem)
	}
	contact, err := l.loadContact(saved.Contact)
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.chain = saved.Chain
	l.host.Labels = saved.Enrolment.Host.Labels
	l.stops[policyBroken] = saved.PolicyError
	l.newestTime = max(l.newestTime, saved.NewestTime)
	if saved.Contact != 0 && saved.Contact != l.contact.Wall {
		l.contact = contact
	}

	maps.Copy(l.tombstones, saved.Tombstones)
	for stem, d := range saved.Dossiers {
		l.hold(d, proved[stem])
	}
	for stem, h := range l.dossiers {
		if _, isSaved := saved.Dossiers[stem]; !isSaved && h.grant.Tombstone == nil {
			h.grant.Refused = errNotInAgentDir
		}
		l.logIfRefused(h)
	}

	if saved.PolicyError != nil {
		l.log.Error("granting has stopped on this host", "why", saved.PolicyError)
	}
	if onDisk > known {
		l.policyChanged.Set()
	}
	l.log.Info("loaded the state directory", "policy", l.chain.Ref().Revision, "dossiers", len(saved.Dossiers))
	return nil
}

// Maintain updates the ledger's record of the latest time that this host has seen, by which it detects a clock that is
// set back. The agent's loop calls it at the start of each round.
func (l *Ledger) Maintain() {
	l.agentDir.LimitReads() // from now on, reads give up on a hung disk; only at startup must they wait for it
	l.advanceCertainTime()
	l.raiseNewestTime()
}

// Changed returns an event that fires whenever a grant may have to be opened or ended. Only the agent's loop may wait
// for it.
func (l *Ledger) Changed() clock.Event { return l.changed }

// PolicyChanged returns an event that fires after each new policy revision. Only one goroutine may wait for it.
func (l *Ledger) PolicyChanged() clock.Event { return l.policyChanged }

// Enrolment returns this host's token and identity.
func (l *Ledger) Enrolment() storage.Enrolment { return l.enrolment }

// Host returns the name and labels of this host.
func (l *Ledger) Host() broker.Host {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.host
}

// Chain returns the current policy with its earlier revisions.
func (l *Ledger) Chain() policy.Chain {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.chain
}
