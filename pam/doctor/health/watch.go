package health

import (
	"context"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/finding"
)

// accessWatch schedules the checks for ways to bypass grants (Checks.Access). They must be repeated, because somebody
// can break enforcement at any time, for example by editing sshd_config or starting another sshd. So they run whenever
// a cheap poll detects a change to the host, and also once an hour.
//
// If a file from `pim-hostd enforce` was changed, accessWatch restores it. It passes the remaining findings to the
// agent.
type accessWatch struct {
	m           *Monitor
	fingerprint string        // the result of Monitor.fingerprint just before the last check, to detect later changes
	nextCheckAt time.Duration // boottime when the next check is due if nothing changes
	hurried     bool          // the last check scheduled an immediate retry
	trial       trialWatch
}

// poll runs the checks if they are due, and returns how long to pause afterwards. It takes the scope and the
// fingerprint before checking, so that a change made during the checks triggers another round.
func (w *accessWatch) poll(ctx context.Context) time.Duration {
	scope := w.m.scope()
	if scope == observingScope {
		w.m.setFindings(nil, scope)
		w.trial.poll(ctx, w.m)
		return 0
	}

	w.trial.forget(w.m)
	began := w.m.c.Clock.Boot()
	fingerprint := w.m.fingerprint()
	if fingerprint == w.fingerprint && began < w.nextCheckAt && w.m.IsChecked() {
		return 0
	}

	w.fingerprint = fingerprint
	findings, err := w.findAndRepair(ctx)
	took := w.m.c.Clock.Boot() - began
	if ctx.Err() != nil {
		return 0
	}

	known := w.m.c.Agent.Snapshot().Findings.All
	if err != nil {
		findings = append(lists.Drop(known, isUnread), finding.New(finding.Unreadable, "pim-hostd doctor",
			"cannot check this host, so the previous findings still apply: "+err.Error(), "pim-hostd doctor"))
	} else {
		findings = append(findings, stillCounted(known, findings)...)
	}

	w.scheduleCheck(began+took, findings, err != nil || !slices.Equal(known, findings),
		err == nil && slices.ContainsFunc(findings, finding.Finding.IsRepairable))
	w.m.setFindings(findings, scope)
	return max(pollPause, took)
}

// scheduleCheck sets the time of the next check. Set "unsettled" if the last check failed or its findings changed. Set
// "unrepaired" if a problem remained after an attempt to repair it.
//
// After a failed repair, the check is repeated at once, because somebody may have edited a file during the repair.
// Polling would miss that edit, which looks like one of the repair's own changes. There are never two such immediate
// retries in a row.
func (w *accessWatch) scheduleCheck(now time.Duration, found []finding.Finding, unsettled, unrepaired bool) {
	if unsettled {
		w.m.forgetInputs()
	}
	wasHurried := w.hurried
	w.hurried = unsettled && unrepaired && !wasHurried
	switch {
	case w.hurried:
		w.nextCheckAt = now
	case unsettled || wasHurried:
		w.nextCheckAt = now + retryPause
	default:
		w.nextCheckAt = now + w.m.pauseAfter(found)
	}
}

func isUnread(f finding.Finding) bool { return f.Kind == finding.Unread }

// stillCounted returns the earlier findings that must keep blocking access, because the latest check could not read the
// files that they concern.
func stillCounted(before, now []finding.Finding) []finding.Finding {
	return lists.Drop(before, func(old finding.Finding) bool {
		hidden := func(f finding.Finding) bool {
			return isUnread(f) && slices.ContainsFunc(f.Withholds.All(), func(part finding.Part) bool {
				return old.Withholds.Has(part) || old.Withholds.Has(recordedParts[part])
			})
		}
		return isUnread(old) || slices.Contains(now, old) || !slices.ContainsFunc(now, hidden)
	})
}

// maxRepairedRevisions ends a round of repairs during which revisions keep arriving, so that they cannot hide a bypass.
const maxRepairedRevisions = 4

// findAndRepair runs the access checks, tries once per policy revision to repair each finding that enforce can repair,
// and returns the findings that remain. Repaired findings are not returned, because they need not mean tampering: after
// an upgrade, this program may simply expect different files.
//
// If a check finds something while the host's files are changing, its result may be out of date, so it is repeated
// once.
func (w *accessWatch) findAndRepair(ctx context.Context) ([]finding.Finding, error) {
	tried := map[uint64][]finding.Finding{} // by revision
	for repeated := false; ; {
		w.m.c.Agent.CheckSudo(ctx) // detect sudo's features again, because the change that triggered this check may have replaced sudo
		findings, err := w.m.c.Checks.Access(ctx)
		if fingerprint := w.m.fingerprint(); len(findings) > 0 && fingerprint != w.fingerprint && !repeated {
			w.fingerprint = fingerprint
			repeated = true
			continue
		}

		revision := w.m.revision()
		isRepairable := func(f finding.Finding) bool {
			return f.IsRepairable() && !slices.Contains(tried[revision], f) && len(tried) < maxRepairedRevisions
		}
		if err != nil || w.m.c.Checks.Repair == nil || !slices.ContainsFunc(findings, isRepairable) {
			return findings, err
		}

		tried[revision] = append(tried[revision], findings...)
		if !w.m.expectsOldFiles() {
			w.m.logFindings("GRANTS CAN BE BYPASSED: restoring the configuration",
				lists.Keep(findings, func(f finding.Finding) bool { return f.Kind == finding.Written }))
			w.m.logFindings("a file that enforce wrote has changed; restoring it",
				lists.Keep(findings, func(f finding.Finding) bool { return f.Kind == finding.Restorable }))
		}
		if err := w.m.c.Checks.Repair(ctx); err != nil {
			w.m.c.Log.Error("cannot restore the files that enforce wrote; run pim-hostd enforce", "error", err)
		}
		w.fingerprint = w.m.fingerprint()
	}
}

// expectsOldFiles reports whether the agent is about to rewrite /etc for a new revision, and has not failed at it.
func (m *Monitor) expectsOldFiles() bool {
	return m.c.Agent.IsApplyingPolicy() &&
		!slices.ContainsFunc(m.c.Agent.OwnFindings(), func(f finding.Finding) bool { return f.ID == finding.PolicyNotApplied })
}

// logFindings writes findings to the journal, up to maxLogged of them.
func (m *Monitor) logFindings(what string, findings []finding.Finding) {
	for i, f := range findings {
		if i == maxLogged {
			m.c.Log.Error(what, "more", len(findings)-i, "try", "pim-hostd doctor")
			return
		}
		m.c.Log.Error(what, "id", f.ID, "where", f.Where, "what", f.What, "try", f.Next)
	}
}

// logNew writes findings to the journal, each kind with its own message.
func (m *Monitor) logNew(found []finding.Finding) {
	for what, is := range map[string]func(finding.Finding) bool{
		"GRANTS CAN BE BYPASSED": finding.Finding.IsBypass,
		"cannot check part of this host, so the previous findings for that part still apply": isUnread,
		"a bypass of grants is accepted in host.yaml":                                        func(f finding.Finding) bool { return f.Accepted },
		"a check of this host failed": func(f finding.Finding) bool {
			return f.Kind == finding.Unfit || f.Kind == finding.Restorable
		},
	} {
		m.logFindings(what, lists.Keep(found, is))
	}
}

// AcceptedPrivileges converts the findings that host.yaml accepts into items for the host's report of standing
// privileges, which lists the access that exists without a grant.
//
// Brokers of every release keep a hash of each item, and raise an alert for a new hash. So never change the format
// here, or the What text of a finding that host.yaml can accept.
func AcceptedPrivileges(findings []finding.Finding) []hostprivileges.Privilege {
	var items []hostprivileges.Privilege
	for _, f := range findings {
		if f.Accepted {
			items = append(items, hostprivileges.Privilege{Kind: hostprivileges.KindAccepted, Subject: string(f.ID),
				Detail: hostprivileges.Escape(strings.TrimPrefix(f.What, f.Where+": ") + ", at " + f.Where)})
		}
	}
	return items
}

// maxLogged limits how many findings logFindings writes to the journal.
const maxLogged = 10

// setFindings logs the new findings and passes all findings to the agent. scope is what the check has covered.
func (m *Monitor) setFindings(findings []finding.Finding, scope string) {
	before := m.c.Agent.Snapshot().Findings.All
	m.logNew(lists.Without(findings, before...))
	m.c.Agent.SetFindings(findings)
	if !slices.Equal(before, findings) && len(AcceptedPrivileges(slices.Concat(before, findings))) > 0 {
		m.c.Reports.PrivilegesChanged()
	}

	m.mu.Lock()
	changed := m.checked != scope
	m.checked = scope
	m.mu.Unlock()
	if changed || scope != observingScope {
		m.c.Changed.Set()
	}
}
