package health

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// restWatch schedules the general health checks (Checks.Rest), which cover everything except bypasses.
type restWatch struct {
	m           *Monitor
	mode        statement.Mode    // the host's mode at the last check; "" before the first
	found       []finding.Finding // the findings of the last check
	fingerprint string            // the host's fingerprint just before the last check
	checkedAt   time.Duration     // boottime when the last check ended
	nextCheckAt time.Duration     // boottime when the next check is due if nothing changes
}

// poll runs the checks if they are due, or if the host's mode or a watched file has changed.
//
// On a healthy host, a file change triggers the checks no sooner than retryPause after their last run. If the last run
// found problems, a change triggers them at once, because it may be the fix.
func (w *restWatch) poll(ctx context.Context) time.Duration {
	m := w.m
	mode := w.m.mode()
	resting := len(w.found) == 0 && m.c.Clock.Boot() < w.checkedAt+retryPause
	if mode == w.mode && m.c.Clock.Boot() < w.nextCheckAt && (resting || m.fingerprint() == w.fingerprint) {
		return 0
	}

	w.fingerprint = m.fingerprint()
	doc := m.c.Agent.Snapshot().Chain.Current()
	brokers := doc.Brokers
	found, err := m.c.Checks.Rest(ctx)
	if ctx.Err() != nil {
		return pollPause
	}
	if err != nil {
		m.c.Log.Error("cannot run doctor", "error", err)
		found = append(lists.Drop(w.found, isUnread), finding.Finding{ID: finding.Unreadable,
			Where: "pim-hostd doctor --rest", Kind: finding.Unread, Next: "pim-hostd doctor",
			What: "cannot check this host: " + err.Error()})
	}

	reaches := slices.DeleteFunc(lists.SortedKeys(brokers), func(name statement.BrokerName) bool {
		return err != nil || slices.ContainsFunc(found, func(f finding.Finding) bool {
			return f.ID == finding.UplinkDown || (f.ID == finding.BrokerUnreachable && f.Where == string(name))
		})
	})

	// This warning goes to the brokers in a field of its own, because a finding would mark the host as not ready.
	isAboutP384 := func(f finding.Finding) bool { return f.ID == finding.SSHDRefusesP384 }
	refusesP384 := slices.ContainsFunc(found, isAboutP384)
	found = slices.DeleteFunc(slices.DeleteFunc(found, isAboutP384), isKnownToAgent)
	if m.revision() != doc.Revision { // the agent saves a revision before using it, and doctor may have looked in between
		found = slices.DeleteFunc(found, func(f finding.Finding) bool { return f.ID == finding.AgentBehind })
	}
	w.nextCheckAt = m.c.Clock.Boot() + m.pauseAfter(found)
	if len(reaches) < len(brokers) {
		w.nextCheckAt = m.c.Clock.Boot() + checkPause
	}
	if mode != w.mode || !slices.Equal(found, w.found) {
		m.forgetInputs()
	}
	if len(found) > 0 && !slices.Equal(found, w.found) {
		// Check again soon, because a new finding may be transient, for example while a revision is being applied.
		w.nextCheckAt = m.c.Clock.Boot() + retryPause
	}

	w.mode = mode
	w.found = found
	w.checkedAt = m.c.Clock.Boot()
	m.mu.Lock()
	m.rest = found
	m.restMode = mode
	m.reaches = reaches
	m.refusesP384 = refusesP384
	m.mu.Unlock()
	m.c.Changed.Set()
	return pollPause
}

// isKnownToAgent reports whether the agent detects a finding by itself. It does so sooner than doctor, so doctor's copy
// is not needed.
func isKnownToAgent(f finding.Finding) bool {
	return f.Kind == finding.Connection ||
		slices.Contains([]finding.ID{finding.ClockSkew, finding.GrantingStopped, finding.HostRemoved, finding.PolicyExpired}, f.ID)
}
