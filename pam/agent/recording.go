package agent

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

// Recorder receives session recordings. It can prevent a session from starting, but never allow one. Its methods must
// not block.
type Recorder interface {
	// CanRecord returns an error if a recording that began now would be lost.
	CanRecord() error
	// Missed is called for a session that is already running when a policy revision turns recording on.
	Missed(system.Session)
}

// SessionOf returns the session in which a process runs. That may be a sudo session whose command has not started yet.
func (a *Agent) SessionOf(p *system.Peer) (system.Session, error) {
	in, name, err := system.GrantOfProcess(p.PID)
	if err = errors.Join(err, p.CheckAlive()); err != nil {
		return system.Session{}, err
	}
	if s, known := a.sessions.byName(name); known && in != "" {
		return s, nil
	}
	return system.Session{}, errors.New("the process is not in a session that belongs to a grant")
}

// Sessions returns the sessions that may still have processes, sorted by number.
func (a *Agent) Sessions() []system.Session { return a.sessions.list() }

// EndSession asks the agent's loop to end a session that cannot be recorded, and does not wait. The reason is shown on
// the session's terminals.
func (a *Agent) EndSession(n uint64, why string) {
	a.sessions.queueEnd(n, "it cannot be recorded: "+text.Printable(why))
	a.wake.Set()
}

func stricter(a, b policy.Record) policy.Record {
	if a == policy.RecordNone || b == policy.RecordRequired {
		return b
	}
	return a
}

// recordingOfSudo returns the recording setting for a sudo run, which is the strictest among the run's grants.
//
// It also turns recording on if any other open grant of the calling account is recorded. That grant's sudoers file
// makes sudo log the terminal for all of the account's commands, and a recorder must be there to read the log.
func (a *Agent) recordingOfSudo(caller statement.Account, grants []ledger.Grant) (record policy.Record) {
	for _, g := range grants {
		record = stricter(record, g.Record)
	}
	uid, _ := a.config.Lookup(caller) // sudoCaller has already resolved this account
	for _, stem := range a.openGrants.forSudo(caller, uid) {
		if open, _ := a.windows.state(stem); open != nil && !open.rulesHidden && open.grant.Record != policy.RecordNone {
			record = stricter(record, policy.RecordOn)
		}
	}
	return record
}

var errCannotRecord = errors.New("the role requires session recording, and this host cannot record")

var errUnchecked = errors.New("this host is still checking that it can limit or record the session: try again in a moment")

// checkRecording refuses a session if its role requires recording and this host cannot record it completely. If
// recording is optional and pim-record cannot start, it sets s.Unrecorded. The session then runs without pim-record,
// instead of failing. A single command always needs pim-record.
func (a *Agent) checkRecording(s *system.Session) error {
	if (s.IsCommand || s.Record == policy.RecordRequired) && a.config.IsChecked != nil && !a.config.IsChecked() {
		return errUnchecked
	}
	if err := a.checkConfined(*s); err != nil || s.Record == policy.RecordNone {
		return err
	}

	part := finding.RecordedLogins
	accounts := []statement.Account{s.Account}
	if s.Caller != "" {
		part = finding.RecordedSudo
	} else if !a.isGrantOnly(s.Account) {
		accounts = append(accounts, finding.OwnAccounts)
	}

	for _, f := range slices.Concat(a.Snapshot().Findings.All, a.recorderFinding()) {
		switch {
		case !f.BreaksRecording(part, accounts...):
		case s.Record == policy.RecordRequired:
			return fmt.Errorf("%w: %s", errCannotRecord, f.What)
		case f.ID == finding.RecorderMissing || f.ID == finding.RecorderOverruled:
			s.Unrecorded = f.What
		}
	}
	return nil
}

// recorderOf returns the value of wire.Answer.Record for a session, which is empty if the session is not recorded.
func recorderOf(s system.Session) string {
	if s.IsCommand {
		return wire.RecordCommand
	}
	if s.Unrecorded != "" {
		return ""
	}
	return string(s.Record)
}

// recorderFinding returns a finding if a role asks for recording on this host and the Recorder is unavailable.
func (a *Agent) recorderFinding() []finding.Finding {
	err := errors.New("session recording is not available in this agent")
	host := a.ledger.Host()
	if a.config.Recorder != nil {
		err = a.config.Recorder.CanRecord()
	}
	for _, role := range a.Policy().Roles {
		if err != nil && role.Record != policy.RecordNone && role.Hosts.Selects(host.Name, host.Labels) {
			return []finding.Finding{finding.New(finding.RecordingStopped, "agent", err.Error(),
				"journalctl -u pim-hostd -p err; see recording_stopped in pim-hostd(8)")}
		}
	}
	return nil
}

// raiseRecording updates the running sessions if a new policy revision has stricter recording settings. Recording
// cannot begin in the middle of a session. So a session that should now be recorded is reported as unrecorded, and is
// ended if its role now requires recording.
func (a *Agent) raiseRecording() {
	for _, s := range a.sessions.list() {
		before := s.Record
		for i, stem := range s.Grants {
			g, _ := a.ledger.Lookup(stem)
			// A sudo run takes its recording setting from all its grants. A login takes it only from the grant that
			// allowed the login, which is listed first. Its other grants just gave it Unix groups.
			if s.Caller != "" || (i == 0 && slices.Contains(g.Logins(), s.Account)) {
				s.Record = stricter(s.Record, a.Policy().Roles[g.Role].Record)
			}
		}

		if before == policy.RecordNone && s.Record != before {
			s.Unrecorded = "the session started before a policy change turned recording on"
			if a.config.Recorder != nil && !s.IsPending() {
				a.config.Recorder.Missed(s)
			}
		}
		if s.Record == policy.RecordRequired && s.Unrecorded != "" {
			a.loop.lostRights.add(s.N, "the policy now requires recording, and this session is not recorded")
		}

		if s.Record == before {
			continue
		}
		a.updateSession(s, func(saved *system.Session) {
			saved.Record = s.Record
			saved.Unrecorded = s.Unrecorded
		})
	}
}
