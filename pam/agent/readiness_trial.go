package agent

import (
	"context"
	"slices"
	"time"

	"pim-ssh/pam/finding"
)

// trialPause is the least time before a trial of enforce, from the last one or from when the host began to observe. A
// trial takes about a second of processor time and the lock on /etc, and many hosts enforce right after they enrol.
const trialPause = 10 * time.Second

// trialWatch tries enforce on a host that observes. The zero value is for a host that has just begun to observe.
type trialWatch struct {
	fingerprint string        // before the last trial
	notBefore   time.Duration // boottime before which no trial runs; 0 before the first look
	nextTrial   time.Duration // boottime of the next trial without a change
}

// look runs a trial when the host has changed, and every few minutes.
func (w *trialWatch) look(ctx context.Context, a *Agent) {
	now := a.Clock.Boot()
	if w.notBefore == 0 {
		w.notBefore = now + trialPause
	}
	if a.Watch.Trial == nil || now < w.notBefore {
		return
	}
	fingerprint := a.fingerprint()
	if fingerprint == w.fingerprint && now < w.nextTrial {
		return
	}
	found, err := a.Watch.Trial(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		found = []finding.Finding{{ID: "enforce_untried", Where: "enforce", Kind: finding.Unfit, Next: "pim-hostd doctor",
			What: "it is not known whether enforce would work here: " + err.Error()}}
	}
	now = a.Clock.Boot()
	*w = trialWatch{fingerprint: fingerprint, notBefore: now + trialPause, nextTrial: now + fullLookPause}
	a.readiness.setTrial(slices.DeleteFunc(found, isKnownToAgent), true)
	a.StateChanged.Set()
}

// forget drops the last trial, because the host enforces.
func (w *trialWatch) forget(a *Agent) {
	*w = trialWatch{}
	a.readiness.setTrial(nil, false)
}

func (r *readiness) setTrial(found []finding.Finding, tried bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trial, r.tried = found, tried
}
