package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/groups"
)

// recover runs at startup, before the agent answers any query. It goes through the units and files that the previous
// agent left, keeps those of active grants, and removes the rest.
func (a *Agent) recover(ctx context.Context) error {
	stems, err := a.findLeftovers(ctx)
	if err != nil {
		return fmt.Errorf("cannot list the grants that were set up before the agent restarted: %w", err)
	}

	a.loop.extensions = a.ledger.Extensions()
	for _, stem := range stems {
		g, known := a.ledger.Lookup(stem)
		w := a.windows.of(stem)
		w.onMachine = known
		w.endUnreported = g.Tombstone != nil
	}

	var errs []error
	for _, stem := range stems {
		errs = append(errs, a.keepOrEnd(ctx, a.windows.of(stem)))
	}
	errs = append(errs, a.groups.RemoveLeftovers(ctx))

	a.observer.Recovered(func(stem broker.Stem) bool {
		g, known := a.ledger.Lookup(stem)
		return !known || (!a.windows.of(stem).onMachine && (g.Refused != nil || g.IsOver(a.clock.Now())))
	})
	return errors.Join(errs...)
}

// findLeftovers lists every grant that still has units or files on this host. The list may contain duplicates.
func (a *Agent) findLeftovers(ctx context.Context) ([]broker.Stem, error) {
	stems, err := a.config.Units.Stems(ctx)
	if err != nil {
		return nil, err
	}

	for dir, stemIn := range map[string]func(name string) string{
		sudoersDir: func(name string) string { return strings.TrimPrefix(name, "g-") },
		openDir:    func(name string) string { return strings.TrimSuffix(name, ".json") },
	} {
		files, err := os.ReadDir(filepath.Join(a.config.RunDir, dir))
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			if stem, err := broker.ParseStem(stemIn(f.Name())); err == nil {
				stems = append(stems, stem)
				continue
			}
			// The file is not named after a grant, so the agent did not create it.
			path := filepath.Join(a.config.RunDir, dir, f.Name())
			a.log.Warn("removed a file that does not belong to any grant", "file", path, "error", os.RemoveAll(path))
		}
	}

	members, _ := filepath.Glob(filepath.Join(a.config.RunDir, groups.MembersDir, "*", "*", "*")) // the pattern is well formed
	for _, path := range members {
		if stem, err := broker.ParseStem(filepath.Base(path)); err == nil {
			stems = append(stems, stem)
		}
	}
	return stems, nil
}

// keepOrEnd keeps what an earlier agent set up for a grant that is still active, and otherwise removes it. The first
// round of the agent's loop checks each kept grant and resets its timers.
func (a *Agent) keepOrEnd(ctx context.Context, w *window) error {
	g, known := a.ledger.Lookup(w.stem)
	end := clock.Deadline{}
	why := errors.New("this host has no proof of the grant")
	if known {
		end, why = a.keepUntil(g)
	}

	w.membership = a.savedMembership(ctx, w.stem)
	if why == nil {
		w.end = end
		w.setJoined(len(w.membership.Groups) > 0)
		w.setSessionsEnd(a.sessionsEnd(a.Snapshot(), g.Grant, end))
		return a.adoptSessions(ctx, w.stem)
	}

	a.log.Warn("cleaning up a grant that is no longer active", "grant", w.stem.Grant(), "why", why)
	if err := a.endGrant(ctx, w); err != nil {
		// The cleanup failed, perhaps because a process is stuck on a hung disk and cannot be killed. Let the agent
		// start anyway, so that other grants work, provided that this grant's sudo rules are gone. No session can then
		// start under the grant, and the agent's loop finishes the cleanup later.
		if _, rules := os.Lstat(a.sudoersPath(w.stem)); known && errors.Is(rules, os.ErrNotExist) {
			w.setJoined(len(w.membership.Groups) > 0)
			a.log.Error("cannot end a grant; trying again", "grant", w.stem.Grant(), "error", err)
			return nil
		}
		return fmt.Errorf("grant %s is no longer active, but cleaning it up failed: %w", w.stem.Grant(), err)
	}

	w.onMachine = false
	a.reportEndOnce(w)
	w.termination = expiry.Termination{}
	return nil
}

// keepUntil decides at startup whether to keep a grant that the previous agent set up. It returns the grant's deadline,
// or the reason why the grant must end now. An expired grant is kept while an extension covers its sessions. A grant
// with an unreadable window file is ended, because only that file says reliably how much time it has left.
func (a *Agent) keepUntil(g ledger.Grant) (clock.Deadline, error) {
	switch {
	case g.EndedEarly():
		return clock.Deadline{}, fmt.Errorf("it was ended by %s", g.Tombstone.How)
	case g.Refused != nil:
		return clock.Deadline{}, g.Refused
	}

	end, err := a.deadlineOf(g.Grant)
	if err == nil && a.clock.Remaining(end) > 0 && g.Tombstone == nil {
		return end, hostverify.CheckHost(g.Grant, a.ledger.Host())
	}

	if err = errors.Join(err, a.ledger.EndExpired(g.Stem)); err != nil {
		return clock.Deadline{}, err
	}
	if last, extension := a.sessionsEnd(a.Snapshot(), g.Grant, end); extension != nil && a.clock.Remaining(last) > 0 {
		return end, hostverify.CheckHost(g.Grant, a.ledger.Host())
	}
	return clock.Deadline{}, errors.New("the grant has expired")
}

// adoptSessions takes over a grant's sessions after a restart, and ensures that their numbers are not reused.
//
// The previous agent may have died before it saved a session. Such a session is killed, because we cannot tell which
// grants it depends on.
func (a *Agent) adoptSessions(ctx context.Context, stem broker.Stem) error {
	cgroup, _ := a.cgroupOf(stem)
	names := cgroup.SessionNames()
	a.sessions.skipNumbers(names)
	var errs []error
	for _, name := range names {
		if _, known := a.sessions.byName(name); !known {
			errs = append(errs, cgroup.Child(name).Kill(ctx))
			cgroup.Child(name).Remove()
		}
	}
	return errors.Join(errs...)
}
