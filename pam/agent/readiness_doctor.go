package agent

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

const doctorPause = 5 * time.Minute

// runDoctor runs the doctor's checks of the whole host again and again. They run apart from watchFindings, because
// brokers that do not answer delay them.
func (a *Agent) runDoctor(ctx context.Context) {
	if a.Watch.All == nil {
		return
	}
	w := doctorWatch{a: a}
	for ctx.Err() == nil {
		w.look(ctx)
		select {
		case <-ctx.Done():
			return
		case <-a.Clock.After(quickLookPause):
		}
	}
}

// doctorWatch holds what runDoctor remembers between looks.
type doctorWatch struct {
	a           *Agent
	mode        statement.Mode    // at the last look; "" before the first
	found       []finding.Finding // by it
	fingerprint string            // before it
	lookedAt    time.Duration     // boottime at its end
	nextLook    time.Duration     // boottime of the next look without a change
}

// look runs the checks when it is time, when the mode has changed, or when a file has: at once if that may have
// mended a finding, and else no sooner than retryLookPause after the last look.
func (w *doctorWatch) look(ctx context.Context) {
	a, mode := w.a, w.a.mode()
	resting := len(w.found) == 0 && a.Clock.Boot() < w.lookedAt+retryLookPause
	if mode == w.mode && a.Clock.Boot() < w.nextLook && (resting || a.fingerprint() == w.fingerprint) {
		return
	}
	w.fingerprint = a.fingerprint()
	found, err := a.Watch.All(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		a.Log.Error("the doctor did not look at this host", "error", err)
		found = append(slices.DeleteFunc(slices.Clone(w.found), isUnread), finding.Finding{ID: "unread",
			Where: "pim-hostd doctor --rest", Kind: finding.Unread, Next: "pim-hostd doctor",
			What: "this host could not be looked at: " + err.Error()})
	}
	found = slices.DeleteFunc(found, isKnownToAgent)
	w.nextLook = a.Clock.Boot() + doctorPause
	if len(found) > 0 && !slices.Equal(found, w.found) {
		// the finding may be true for a moment only, as while a revision arrives
		w.nextLook = a.Clock.Boot() + retryLookPause
	}
	w.mode, w.found, w.lookedAt = mode, found, a.Clock.Boot()
	a.readiness.mu.Lock()
	a.readiness.health, a.readiness.healthMode = found, mode
	a.readiness.mu.Unlock()
	a.StateChanged.Set()
}

// isKnownToAgent reports whether the agent has a newer word on a finding than the doctor's last look.
func isKnownToAgent(h finding.Finding) bool {
	return h.Kind == finding.Connection ||
		slices.Contains([]finding.ID{"clock_skew", "granting_stopped", "host_removed", "policy_expired"}, h.ID)
}

// fingerprint calls Watch.Fingerprint, which both watches need.
func (a *Agent) fingerprint() string {
	a.readiness.fingerprinting.Lock()
	defer a.readiness.fingerprinting.Unlock()
	return a.Watch.Fingerprint()
}

// noteWaysSearched notes that the ledger has the ways past the grants, as they were found in a mode.
func (a *Agent) noteWaysSearched(mode statement.Mode) {
	a.readiness.mu.Lock()
	changed := a.readiness.waysMode != mode
	a.readiness.waysMode = mode
	a.readiness.mu.Unlock()
	if changed || mode == statement.Enforcing {
		a.StateChanged.Set()
	}
}
