package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
)

// restWatch runs Checks.Rest.
type restWatch struct {
	m           *Monitor
	mode        statement.Mode    // at the last check; "" before the first
	found       []finding.Finding // by it
	fingerprint string            // before it
	checkedAt   time.Duration     // boottime at its end
	nextCheckAt time.Duration     // boottime of the next check without a change
}

// poll runs the checks when it is time, when the mode has changed, or when a file has: at once if that may have
// repaired a finding, and else no sooner than retryPause after the last check.
func (w *restWatch) poll(ctx context.Context) time.Duration {
	m := w.m
	mode := w.m.mode()
	resting := len(w.found) == 0 && m.c.Clock.Boot() < w.checkedAt+retryPause
	if mode == w.mode && m.c.Clock.Boot() < w.nextCheckAt && (resting || m.fingerprint() == w.fingerprint) {
		return 0
	}
	w.fingerprint = m.fingerprint()
	brokers := m.c.Agent.Snapshot().Chain.Current().Brokers
	found, err := m.c.Checks.Rest(ctx)
	if ctx.Err() != nil {
		return pollPause
	}
	if err != nil {
		m.c.Log.Error("cannot run doctor", "error", err)
		found = append(slices.DeleteFunc(slices.Clone(w.found), isUnread), finding.Finding{ID: finding.Unreadable,
			Where: "pim-hostd doctor --rest", Kind: finding.Unread, Next: "pim-hostd doctor",
			What: "cannot check this host: " + err.Error()})
	}
	reaches := slices.DeleteFunc(slices.Sorted(maps.Keys(brokers)), func(name statement.BrokerName) bool {
		return err != nil || slices.ContainsFunc(found, func(f finding.Finding) bool {
			return f.ID == finding.UplinkDown || (f.ID == finding.BrokerUnreachable && f.Where == string(name))
		})
	})
	found = slices.DeleteFunc(found, isKnownToAgent)
	w.nextCheckAt = m.c.Clock.Boot() + m.pauseAfter(found)
	if len(reaches) < len(brokers) {
		w.nextCheckAt = m.c.Clock.Boot() + checkPause
	}
	if mode != w.mode || !slices.Equal(found, w.found) {
		m.forgetInputs()
	}
	if len(found) > 0 && !slices.Equal(found, w.found) {
		// the finding may be true for a moment only, as while a revision arrives
		w.nextCheckAt = m.c.Clock.Boot() + retryPause
	}
	w.mode = mode
	w.found = found
	w.checkedAt = m.c.Clock.Boot()
	m.mu.Lock()
	m.rest = found
	m.restMode = mode
	m.reaches = reaches
	m.mu.Unlock()
	m.c.Changed.Set()
	return pollPause
}

// isKnownToAgent reports whether the agent knows a finding itself, and sooner than doctor.
func isKnownToAgent(f finding.Finding) bool {
	return f.Kind == finding.Connection ||
		slices.Contains([]finding.ID{finding.ClockSkew, finding.GrantingStopped, finding.HostRemoved, finding.PolicyExpired}, f.ID)
}
