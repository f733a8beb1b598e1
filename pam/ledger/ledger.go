package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/system"
)

// Entry is one dossier that this host received, and the state of its grant here. The zero entry opens nothing.
type Entry struct {
	Proof
	Ended            *spool.Tombstone // set once and never changed
	EndNotOnDisk     bool             // the disk did not take the tombstone
	DossierNotOnDisk bool             // a full disk did not take its dossier; guarded by the ledger's lock
	Unreported       bool             // ended since this agent started, and not reported yet

	// Gate is held for reading while a process is moved into the grant's unit, and for writing while starts are
	// stopped. Once the writer has it, no process can enter the unit after the kill.
	Gate   sync.RWMutex
	Opened *Opened // nil unless unit, timers and sudoers exist; guarded by Gate
	Joined bool    // userdb's records may exist; guarded by Gate, set by the loop

	LoggedReason string // why it opens nothing, as it was last logged; guarded by the ledger's lock

	LoopState
}

// LoopState is what the loop that opens and ends grants remembers of one. Nothing else reads or writes it.
type LoopState struct {
	Present     bool              // something of it may exist in systemd or /run
	End         clock.Deadline    // of the window
	Last        clock.Deadline    // of what runs: End, or later when an extension continues it
	TimersFor   statement.Time    // the end of Last, once unit and timers were read back; 0: this agent did not do that
	Extension   broker.GrantID    // the extension that Last comes from; "": none
	Warning     Warning           // the last warning of the end
	Termination Termination       // how far ending its sessions has come
	Failures    int               // openings that failed since the last that succeeded
	Retry       time.Duration     // boottime before which opening is not tried again
	Member      groups.Membership // what the timers remove
	Refusal     string            // why some of the grant's groups cannot be given, as last logged
	Rejoin      time.Duration     // boottime before which joining the groups is not tried again
	Look        time.Duration     // boottime until which logins from before the records may appear
	Withheld    bool              // removed from the machine because of a finding, except for its window's record
	FailedEnds  int               // endings that failed since the last that succeeded
	Again       time.Duration     // boottime before which ending is not tried again
}

// Proof is what a dossier proves under one policy revision. When the policy changes, callers prove every dossier
// again.
type Proof struct {
	Dossier broker.Dossier
	Grant   broker.Grant // as it applies to this host; set when Refused is nil
	// when the grant ends on hosts where eligibility does not shorten it: its certificates last until then
	Whole   statement.Time
	Refused error // why it proves no grant under the current policy
}

// Opened is what exists on this machine for a grant. Starts are allowed until End, and what runs ends at Last.
type Opened struct {
	Cgroup      system.Cgroup
	End, Last   clock.Deadline
	As          broker.Grant // the grant that the sudoers file was made from
	RulesHidden bool         // the grant is open without its sudo rules
	Member      groups.Membership
}

// IsOver reports whether nothing may ever start under the entry again.
func (e *Entry) IsOver(now statement.Time) bool {
	return e.Ended != nil || e.Refused == nil && now >= e.Grant.Until
}

// Prove checks a dossier under a policy, for a host.
func Prove(chain policy.Chain, d broker.Dossier, h broker.Host) Proof {
	g, err := broker.Prove(chain, d)
	return Proof{Dossier: d, Grant: g.On(h), Whole: g.Until, Refused: err}
}

// NotForHost returns an error if a grant never applies to this host. It asks the grant's own rule for the first
// moment of the window, as if the policy did not expire.
func NotForHost(g broker.Grant, h broker.Host) error {
	g.Newest, g.Expires = g.From, g.Until
	return g.LiveOn(h, g.From)
}

// WhyClosed returns the reason why an entry opens nothing on a host at this moment; nil when it may open.
func (e *Entry) WhyClosed(h broker.Host, now statement.Time) error {
	switch {
	case e.Ended != nil:
		return fmt.Errorf("it is over: %s", e.Ended.How)
	case e.Refused != nil:
		return e.Refused
	default:
		return e.Grant.LiveOn(h, now)
	}
}

// LogClosed logs why entries open nothing, once for each reason. The caller holds the ledger's lock, or no other
// goroutine uses the ledger yet.
func (l *Ledger) LogClosed(log *slog.Logger, now statement.Time) {
	for stem := range l.Entries {
		l.LogIfClosed(stem, log, now)
	}
}

// LogIfClosed is LogClosed for one entry.
func (l *Ledger) LogIfClosed(stem broker.Stem, log *slog.Logger, now statement.Time) {
	e := l.Entries[stem]
	if why := e.WhyClosed(l.Host, now); why != nil && e.LoggedReason != why.Error() {
		e.LoggedReason = why.Error()
		log.Warn("dossier opens nothing", "grant", stem.Grant(), "why", why)
	}
}

// Ledger is everything that this host knows about grants. Its lock guards all fields: the loop and the follower write
// them, and answers read them. An entry is never removed while something of its grant is on the machine.
type Ledger struct {
	sync.RWMutex

	Host       broker.Host
	Chain      policy.Chain
	Entries    map[broker.Stem]*Entry
	Ended      map[statement.Hash]spool.Tombstone // by request, also for requests whose dossier never came
	Contact    Contact
	Skew       statement.Seconds // how far this host's clock was ahead of the broker's at the last beat
	NewestTime statement.Time
	Epoch      spool.Epoch
	Unread     error // why nothing may start at all: the epoch is not known
	Copy       error // set if this machine is a copy of a running host
	Halt       error // why nothing may start at all: the policy is not complete or has a fork
	Removed    error // why nothing may start at all: this host was removed
	Disk       error // why nothing may start at all, unless Roomy: the spool cannot be written
	Roomy      bool  // the disk is full, and there is still reserved room for ends
	Unfit      error // why no sudo may start: what is wrong with this machine's sudo
	Findings   Findings
}

// NewLedger makes a ledger of what the spool held, and proves every dossier.
func NewLedger(c spool.Contents, h Contact) *Ledger {
	l := &Ledger{Host: c.Enrolment.Host, Chain: c.Chain, Entries: map[broker.Stem]*Entry{}, Ended: c.Tombstones,
		Contact: h, NewestTime: c.Floor, Halt: c.Halt,
		Epoch: c.Epoch, Unread: c.EpochError, Removed: c.Removed}
	for stem, d := range c.Dossiers {
		l.Entries[stem] = l.NewEntry(d)
	}
	return l
}

// NewEntry proves a dossier under what is known now. The caller holds the ledger's lock, at least for reading, or no
// other goroutine uses the ledger yet.
func (l *Ledger) NewEntry(d broker.Dossier) *Entry {
	e := &Entry{Proof: Prove(l.Chain, d, l.Host)}
	if t, dead := l.Ended[d.Request.Hash()]; dead {
		e.Ended = &t
	}
	return e
}

// EntryWithStem is an entry with its stem.
type EntryWithStem struct {
	Stem broker.Stem
	*Entry
}

// Each calls do for every entry in the order of stems, without holding the lock.
func (l *Ledger) Each(do func(broker.Stem, *Entry)) {
	l.RLock()
	entries := make([]EntryWithStem, 0, len(l.Entries))
	for stem, e := range l.Entries {
		entries = append(entries, EntryWithStem{stem, e})
	}
	l.RUnlock()
	slices.SortFunc(entries, func(a, b EntryWithStem) int { return cmp.Compare(a.Stem, b.Stem) })
	for _, e := range entries {
		do(e.Stem, e.Entry)
	}
}

// NewestStatement is the newest time that this host has seen by now. Nobody who asks for a start waits for it.
func (l *Ledger) NewestStatement(now statement.Time) statement.Time {
	l.RLock()
	defer l.RUnlock()
	newest := now
	for _, e := range l.Entries {
		if e.Refused == nil && e.Grant.Newest <= now.Add(clock.MaxBehind) {
			newest = max(newest, e.Grant.Newest)
		}
	}
	return newest
}

// Facts is a copy of what is known now. It has no time, so it cannot decide anything without a Moment.
type Facts struct {
	Host     broker.Host
	Chain    policy.Chain
	Contact  Contact
	Floor    statement.Time
	Halt     error
	Epoch    spool.Epoch
	Findings Findings
	Unfit    error // why no sudo may start
	Removed  bool  // from the deployment; Halt says so too
	Skew     statement.Seconds
}

// Facts returns what is known now.
func (l *Ledger) Facts() Facts {
	l.RLock()
	defer l.RUnlock()
	disk := l.Disk
	if l.Roomy {
		disk = nil
	}
	return Facts{l.Host, l.Chain, l.Contact, l.NewestTime, errors.Join(l.Removed, l.Copy, l.Unread, l.Halt, disk),
		l.Epoch, l.Findings,
		l.Unfit, l.Removed != nil, l.Skew}
}

// Snapshot is the facts and the time that one decision uses.
type Snapshot struct {
	Facts
	clock.Moment
}

// View is one proved grant. Whether it may start something is decided with a Snapshot.
type View struct {
	*Entry
	broker.Grant
	Certified statement.Time // until when its certificates are valid
}

// Grants returns the grants that are proved and were not ended, those that end first in front.
func (l *Ledger) Grants() []View {
	return l.Filter(l.All(), func(broker.Grant) bool { return true })
}

// All iterates over every entry. The caller holds the ledger's lock.
func (l *Ledger) All() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, e := range l.Entries {
			if !yield(e) {
				return
			}
		}
	}
}

// Filter returns those entries that are proved, were not ended and fit, those that end first in front.
func (l *Ledger) Filter(entries iter.Seq[*Entry], fits func(broker.Grant) bool) []View {
	l.RLock()
	defer l.RUnlock()
	var found []View
	for e := range entries {
		if e.Refused == nil && e.Ended == nil && fits(e.Grant) {
			found = append(found, View{e, e.Grant, e.Whole})
		}
	}
	slices.SortFunc(found, func(a, b View) int {
		if a.Until != b.Until {
			return int(a.Until - b.Until)
		}
		return slices.Compare([]byte(a.Stem), []byte(b.Stem))
	})
	return found
}

// ByStem returns the grant with this stem, or an error that says why it opens nothing.
func (l *Ledger) ByStem(stem broker.Stem) (View, error) {
	l.RLock()
	defer l.RUnlock()
	e, known := l.Entries[stem]
	switch {
	case !known:
		return View{}, fmt.Errorf("grant %s is not known here", stem.Grant())
	case e.Ended != nil:
		return View{}, fmt.Errorf("grant %s is over: %s", stem.Grant(), e.Ended.How)
	case e.Refused != nil:
		return View{}, fmt.Errorf("grant %s: %w", stem.Grant(), e.Refused)
	}
	return View{e, e.Grant, e.Whole}, nil
}

// ErrClockBehind is returned while the clock is behind the newest time that this host has seen.
var ErrClockBehind = errors.New("this machine's clock is behind the newest time it has seen: set it right (or, if that time was wrong, remove floor from the spool)")

// MayOpen returns an error if a grant's unit may not be opened here and now, even though its window may be open.
func (s Snapshot) MayOpen(g broker.Grant) error {
	switch {
	case s.Halt != nil:
		return fmt.Errorf("granting has stopped on this host: %w", s.Halt)
	case s.Now().Add(clock.MaxBehind) < s.Floor:
		return ErrClockBehind
	}
	if err := s.WhyRoleWithheld(g); err != nil {
		return err
	}
	return g.LiveOn(s.Host, s.Now())
}

// MayStart returns an error if a grant may start nothing here and now. It is the whole rule, except that the caller
// also checks that the grant is open on this machine.
func (s Snapshot) MayStart(g broker.Grant) error {
	if err := s.MayOpen(g); err != nil {
		return err
	}
	return s.Contact.CheckFresh(g.Offline, s.Moment)
}

// MayStartPart is MayStart for one part of what the grant gives.
func (s Snapshot) MayStartPart(part finding.Part, g broker.Grant) error {
	if err := s.MayStart(g); err != nil {
		return err
	}
	return s.WhyWithheld(part, g)
}

// ErrCopy is why nothing starts on a copy of a running host.
var ErrCopy = errors.New("this machine is a copy of a host that is running")
