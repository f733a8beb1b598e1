package ledger

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
)

// Snapshot is one reading of the ledger and of both clocks. All checks of one decision use the same snapshot.
type Snapshot struct {
	clock.Moment

	Host       broker.Host
	Chain      policy.Chain
	Epoch      storage.Epoch
	Contact    Contact
	Skew       statement.Seconds // how far this host's clock was ahead of the broker's at the last heartbeat
	Rules      int64             // a version number that says which features the brokers have enabled; 0 before the first heartbeat
	NewestTime statement.Time    // the latest time that this host has seen, to detect a clock that is set back
	Findings   Findings
	needsList  bool // no session may start until a broker has sent its list of active grants; see disk.go

	Stopped   error // why no grant may start a session on this host, or nil
	Removed   error // who removed this host, and why; Stopped includes this error
	SudoError error // the problem with this host's sudo that keeps grants from using it, or nil
}

// Snapshot returns what is known at this moment.
func (l *Ledger) Snapshot() Snapshot {
	l.mu.RLock()
	s := Snapshot{
		Host:       l.host,
		Chain:      l.chain,
		Epoch:      l.epoch,
		Contact:    l.contact,
		Skew:       l.skew,
		Rules:      l.rules,
		NewestTime: l.newestTime,
		Findings:   l.findings,
		needsList:  l.needsList,
		Stopped:    errors.Join(l.stops[:sudoUnsafe]...),
		Removed:    l.stops[hostRemoved],
		SudoError:  l.stops[sudoUnsafe],
	}
	l.mu.RUnlock()
	s.Moment = l.clock.Moment()
	return s
}

// MayStart returns an error if a grant cannot start a session on this host now. Beyond this, the grant must pass only
// MayStartPart, CheckSigners, and the agent's check that its systemd unit and timers exist.
func (s Snapshot) MayStart(g broker.Grant) error {
	if err := s.MayOpen(g); err != nil {
		return err
	}
	if s.needsList {
		return errNeedsList
	}
	return s.Contact.CheckFresh(g.Offline, s.Moment)
}

// MayStartPart is like MayStart, but also checks that one kind of access, such as logins or sudo, is not blocked.
func (s Snapshot) MayStartPart(part finding.Part, g broker.Grant) error {
	if err := s.MayStart(g); err != nil {
		return err
	}
	return s.WhyWithheld(part, g.Scope)
}

// MayOpen returns an error if the agent may not set up a grant on this host now. Unlike MayStart, it does not require
// recent contact with a broker.
func (s Snapshot) MayOpen(g broker.Grant) error {
	if err := s.checkGranting(); err != nil {
		return err
	}
	if err := s.WhyRoleWithheld(g.Scope); err != nil {
		return err
	}
	return g.LiveOn(s.Host, s.Now())
}

// MayExtend returns an error if an extension must not prolong the original grant's sessions. It makes the same kind of
// checks as MayOpen, but accepts an extension whose start time is still in the future.
func (s Snapshot) MayExtend(extension broker.Grant) error {
	if err := s.checkGranting(); err != nil {
		return err
	}
	switch {
	case s.Now() >= extension.Expires:
		return errors.New("the policy has expired")
	case extension.Newest > s.Now().Add(broker.MaxAhead):
		return errors.New("its request or one of its approvals is dated in the future")
	}
	return s.WhyRoleWithheld(extension.Scope)
}

// checkGranting returns an error if no grant at all may start here now.
func (s Snapshot) checkGranting() error {
	switch {
	case s.Stopped != nil:
		return fmt.Errorf("granting has stopped on this host: %w", s.Stopped)
	case s.Now().Add(clock.MaxBehind) < s.NewestTime:
		return ErrClockBehind
	}
	return nil
}

// These refusals are exported so that callers can recognise them with errors.Is.
var (
	ErrClockBehind = errors.New("this machine's clock is earlier than a time it has already seen: correct the clock " +
		"(or, if that later time was wrong, delete /var/lib/pim-ssh/host/floor and restart pim-hostd)")
	ErrCopy = errors.New("this machine is a clone of another running host; root can make it a separate one with " +
		"pim-hostd join CODE --replace")
)
