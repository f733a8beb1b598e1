package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/spool"
)

// recover reads what an earlier agent, or an earlier boot, left: the spool into the ledger, and the sessions from /run.
// Then it ends everything on the machine that belongs to no live grant. The agent answers no question before that is
// done.
func (a *Agent) recover(ctx context.Context) error {
	c, err := a.Spool.Load()
	if err != nil {
		return err
	}
	if err := a.Spool.CheckMachine(a.MachineID); err != nil {
		return err
	}
	a.Identity, a.Token = c.Enrolment.Identity, c.Enrolment
	a.LoadCheckpoint(c.Chain)
	a.Load(c)
	a.openBlocks()
	if findings := a.loadFindings(); a.IsEnforcing() && len(findings) > 0 {
		a.Ledger.Findings = ledger.NewFindings(findings)
	}
	if a.sessions, err = sessions.Load(filepath.Join(a.RunDir, sessionsDir), a.Log); err != nil {
		return err
	}
	a.lostRights.checked = a.readCheckedRevision()
	if a.observer, err = a.NewObserver(a); err != nil {
		return err
	}
	a.Reports = a.observer
	a.CheckSudoVersion(ctx)
	if a.ReachedIndex, err = a.Spool.ReadNumber(spool.LogIndexFile); err != nil {
		a.Log.Error("position in the log is torn: counting from here", "error", err)
	}
	if c.Halt != nil {
		a.Log.Error("granting has stopped on this host", "why", c.Halt)
	}
	if c.Removed != nil {
		a.Log.Error("granting has stopped on this host", "why", c.Removed, "try", spool.RemovedHint)
		a.RemovalStored = true
	}
	a.Ledger.LogClosed(a.Log, a.Clock.Now())
	stems, err := a.findLeftovers(ctx)
	if err != nil {
		return err
	}
	a.extending = a.Ledger.Extensions()
	for _, stem := range stems {
		if e := a.Ledger.Entries[stem]; e != nil {
			// brokers get a report of an end when nothing stands any more
			e.Present, e.Unreported = true, e.Ended != nil
		}
	}
	var errs []error
	for _, stem := range stems {
		errs = append(errs, a.keepOrEnd(ctx, stem))
	}
	errs = append(errs, a.groups.RemoveLeftovers(ctx))
	a.observer.Recovered(func(stem broker.Stem) bool {
		e := a.Ledger.Entries[stem]
		return e == nil || !e.Present && (e.Refused != nil || e.IsOver(a.Clock.Now()))
	})
	a.Spool.Reserve()
	a.writeNewestTime(max(a.Ledger.NewestTime, a.Clock.Now()))
	return errors.Join(errs...)
}

// findLeftovers lists every grant of which something is left on this machine.
func (a *Agent) findLeftovers(ctx context.Context) ([]broker.Stem, error) {
	stems, err := a.Units.Stems(ctx)
	if err != nil {
		return nil, fmt.Errorf("recovery: %w", err)
	}
	for dir, parse := range map[string]func(string) (broker.Stem, error){
		sudoersDir: func(name string) (broker.Stem, error) { return broker.ParseStem(strings.TrimPrefix(name, "g-")) },
		openDir: func(name string) (broker.Stem, error) {
			return broker.ParseStem(strings.TrimSuffix(name, ".json"))
		},
	} {
		found, err := a.stemsIn(dir, parse)
		if err != nil {
			return nil, err
		}
		stems = append(stems, found...)
	}
	members, _ := filepath.Glob(filepath.Join(a.RunDir, groups.MembersDir, "*", "*", "*")) // the pattern is well formed
	for _, path := range members {
		if stem, err := broker.ParseStem(filepath.Base(path)); err == nil {
			stems = append(stems, stem)
		}
	}
	return stems, nil
}

// stemsIn lists the grants that files in a directory are named for. It removes files with any other name, because they
// are not the agent's.
func (a *Agent) stemsIn(dir string, parse func(string) (broker.Stem, error)) ([]broker.Stem, error) {
	path := filepath.Join(a.RunDir, dir)
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, fmt.Errorf("recovery: %w", err)
	}
	var stems []broker.Stem
	for _, e := range entries {
		stem, err := parse(e.Name())
		if err != nil {
			a.Log.Warn("stray file removed", "file", filepath.Join(path, e.Name()), "error",
				os.RemoveAll(filepath.Join(path, e.Name())))
			continue
		}
		stems = append(stems, stem)
	}
	return stems, nil
}

// keepOrEnd keeps what an earlier agent set up for a live grant (the loop's first round checks it and sets its timers
// again) and ends the rest.
func (a *Agent) keepOrEnd(ctx context.Context, stem broker.Stem) error {
	e := a.Ledger.Entries[stem]
	end, why := a.keepUntil(e)
	member := a.recordedMembership(ctx, stem)
	if why == nil {
		e.Member, e.Joined = member, len(member.Groups) > 0
		e.End = end
		last, by := a.sessionsEnd(a.Snapshot(), e.Grant, end)
		e.Last, e.Extension = last, by.ID
		return a.adoptSessions(ctx, stem)
	}
	a.Log.Warn("ending what stands without a live grant", "grant", stem.Grant(), "why", why)
	if e == nil {
		e = &ledger.Entry{}
	}
	e.Member = member
	if err := a.endGrant(ctx, stem, e); err != nil {
		return fmt.Errorf("grant %s is over and could not be ended: %w", stem.Grant(), err)
	}
	e.Present = false
	a.reportEndOnce(stem, e)
	e.Termination = ledger.Termination{}
	return nil
}

// keepUntil returns when the window of a grant that is still on the machine ends, or why the grant must end now. A
// lapsed grant is kept while an extension continues what runs. A record that cannot be read ends the grant: nobody
// knows how long the window has been open.
func (a *Agent) keepUntil(e *ledger.Entry) (clock.Deadline, error) {
	switch {
	case e == nil:
		return clock.Deadline{}, errors.New("no dossier of it is known")
	case e.Ended != nil && e.Ended.How != spool.EndedByLapse:
		return clock.Deadline{}, fmt.Errorf("it was ended by %s", e.Ended.How)
	case e.Refused != nil:
		return clock.Deadline{}, e.Refused
	}
	end, err := a.deadlineOf(e.Grant)
	if err == nil && a.Clock.Remaining(end) > 0 && e.Ended == nil {
		return end, ledger.NotForHost(e.Grant, a.Ledger.Host)
	}
	if kept := a.EndForGood(e, spool.EndedByLapse); err != nil || kept != nil {
		return clock.Deadline{}, errors.Join(err, kept)
	}
	if last, by := a.sessionsEnd(a.Snapshot(), e.Grant, end); by.Entry != nil && a.Clock.Remaining(last) > 0 {
		return end, ledger.NotForHost(e.Grant, a.Ledger.Host)
	}
	return clock.Deadline{}, errors.New("its window is over")
}

// adoptSessions makes sure that no number of a running session is given again, and ends sessions without a record:
// their agent died between starting and recording them, so nobody would know with which grants they end.
func (a *Agent) adoptSessions(ctx context.Context, stem broker.Stem) error {
	cgroup, _ := a.cgroupOf(stem)
	names := cgroup.SessionNames()
	a.sessions.SkipNumbers(names)
	var errs []error
	for _, name := range names {
		if _, known := a.sessions.ByName(name); !known {
			errs = append(errs, cgroup.Child(name).Kill(ctx))
			cgroup.Child(name).Remove()
		}
	}
	return errors.Join(errs...)
}

// HashMachineID returns the hash that names a machine in statements, so that they do not reveal its machine-id.
func HashMachineID(id string) statement.Hash { return statement.HashOf([]byte(strings.TrimSpace(id))) }
