package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/daemons"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
)

// A login under a command's grant can run only pim-record, which asks the agent for the command. Several ssh commands
// on a shared connection are one login to PAM, so it is here that the command is limited to one run.

var errNotConfined = errors.New("this host cannot limit a login to one command")

// checkConfined refuses a command's session if the login might run something else. Whatever lets a login escape
// recording also lets it escape that limit.
func (a *Agent) checkConfined(s system.Session) error {
	if !s.IsCommand {
		return nil
	}
	for _, f := range a.Snapshot().Findings.All {
		if f.BreaksRecording(finding.RecordedLogins, s.Account) || f.BreaksRecording(finding.Commands, s.Account) {
			return fmt.Errorf("%w: %s", errNotConfined, f.What)
		}
	}
	return nil
}

// ErrCommandTaken means that a grant's command was started before.
var ErrCommandTaken = errors.New("the command of this grant has already been started, and runs only once")

// TakeCommand gives a session's approved command to the first process that asks, and reports isNew. That process may
// ask again, in case it lost the answer.
func (a *Agent) TakeCommand(p *system.Peer) (s system.Session, c statement.Command, isNew bool, err error) {
	a.takingCommand.Lock()
	defer a.takingCommand.Unlock()
	s, g, launcher, err := a.commandSessionOf(p)
	approved := statement.Command{Account: s.Account, Text: g.Command, Input: g.Input}
	if err == nil {
		_, err = a.ledger.Proved(g.Stem) // a revoked grant's sessions last until the loop has run
	}
	if err != nil {
		return s, c, false, err
	}
	if s.Launcher == launcher {
		return s, approved, false, nil
	}

	// The agent may have just restarted. pim-record waits 10 s for the answer.
	ctx := context.WithValue(context.Background(), waitsKey{}, func() waits { return waits{opening: 5 * time.Second} })
	err = a.retryWhenOpen(ctx, func() error {
		_, err := a.timeLeft(a.Snapshot(), g.Grant, finding.Logins)
		return err
	})
	if err != nil {
		return s, c, false, err
	}
	isFirst, err := a.config.AgentDir.MarkCommandTaken(g.Stem)
	if err != nil {
		return s, c, false, fmt.Errorf("cannot save that the command has started: %w", err)
	}
	if !isFirst {
		return s, c, false, ErrCommandTaken
	}
	a.updateSession(s, func(s *system.Session) { s.Launcher = launcher })
	return s, approved, true, nil
}

// NoteExit keeps a command's exit status for the report of its session's end. Only the process that took the command
// may give it. The notice names what the command has left running, if anything.
func (a *Agent) NoteExit(ctx context.Context, p *system.Peer, status int) (notice string, err error) {
	s, _, launcher, err := a.commandSessionOf(p)
	if err != nil || s.Launcher != launcher {
		return "", errors.Join(err, errors.New("this process did not start the command"))
	}
	a.updateSession(s, func(s *system.Session) { s.Exit = &status })

	unit, _ := a.cgroupOf(s.Stem) // a unit that is gone has no processes
	all := daemons.Read(unit.Child(s.Name()))
	delete(all, p.PID) // now that the command has exited, all of this process's children are daemons
	found := slices.DeleteFunc(a.keepDHCPClient(ctx, s, all), func(d system.Stat) bool { return d.Parent != p.PID })
	if len(found) > 0 {
		notice = strings.TrimSuffix(a.daemonNotice(found, s.Stem, s.Account), " --scope") // which would not return
	}
	return notice, nil
}

func (a *Agent) commandSessionOf(p *system.Peer) (s system.Session, g ledger.Grant, process system.Process, err error) {
	g, isInside := a.grantOfProcess(p)
	if s, err = a.SessionOf(p); err != nil {
		return s, g, process, err
	}
	if !isInside || g.Command == "" || !s.IsCommand || !slices.Contains(s.Grants, g.Stem) {
		return s, g, process, errors.New("this session does not belong to a command's grant")
	}
	process, err = p.Process()
	return s, g, process, err
}

func (a *Agent) updateSession(s system.Session, change func(*system.Session)) {
	if err := a.sessions.update(s.N, change); err != nil {
		a.logUnsavedSession(s, err)
	}
}
