package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
)

// Every two seconds the agent computes this host's state and hands it to the follower, which sends it to a broker. If
// the agent hangs, no state comes, and brokers count the host as silent.

// readiness is what goroutines of the agent contribute to the host's state, beside the ledger.
type readiness struct {
	busySince atomic.Int64 // boottime at which the loop began its present step; 0 while it sleeps

	unopened  atomic.Pointer[grantFailure] // how the last opening of a grant went
	unwritten atomic.Pointer[grantFailure] // the last time that sudo rules were not written

	mu         sync.Mutex
	health     []finding.Finding // what the doctor found last, beside ways past the grants
	healthMode statement.Mode    // in which the doctor found it; "": it has not looked yet
	waysMode   statement.Mode    // in which the ways past the grants were last searched
	trial      []finding.Finding // what enforce would refuse
	tried      bool              // enforce was tried since the host began to observe

	fingerprinting sync.Mutex // one call of Watch.Fingerprint at a time
}

// stuckAfter is how long one step of the loop may take before the host stops saying that it would open a grant.
const stuckAfter = 6 * time.Second

// publishState computes the host's state again and again, until ctx ends.
func (a *Agent) publishState(ctx context.Context) {
	reporter := stateReporter{a: a}
	for {
		now := a.assess()
		a.States.Publish(a.stateOf(now))
		if a.Watch.All != nil {
			reporter.report(now)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.StateChanged:
		case <-a.Clock.After(hoststate.Every):
		}
	}
}

// HostState returns what this host tells brokers about itself now.
func (a *Agent) HostState() hoststate.State { return a.stateOf(a.assess()) }

// assessment is a host's state before it is cut to the size of a hoststate.State.
type assessment struct {
	mode       statement.Mode
	checking   bool // the doctor has not looked in this mode yet
	untried    bool // the host observes, and enforce was not tried yet
	conditions []ledger.Condition
	looked     []finding.Finding // those of the conditions that the doctor found
}

// byDoctor reports whether a check of the doctor found a condition, and not the agent itself.
func (s assessment) byDoctor(c ledger.Condition) bool { return slices.Contains(s.looked, c.Finding) }

func (a *Agent) mode() statement.Mode {
	if a.isEnforcing() {
		return statement.Enforcing
	}
	return statement.Observing
}

func (a *Agent) assess() assessment {
	now, r := assessment{mode: a.mode()}, &a.readiness
	var health []finding.Finding
	r.mu.Lock()
	if r.healthMode == now.mode {
		health = r.health
	}
	if now.mode == statement.Observing {
		health, now.untried = slices.Concat(r.trial, health), a.Watch.Trial != nil && !r.tried
	}
	now.checking = a.Watch.All != nil && r.healthMode != now.mode || a.Watch.Findings != nil && r.waysMode != now.mode
	r.mu.Unlock()
	s := a.Snapshot() // after waysMode, so that it has the findings of that search
	if now.mode == statement.Observing {
		s.Findings = ledger.Findings{} // they are from before it stopped enforcing
	}
	// Findings that root accepted are reported with the standing privileges.
	now.looked = slices.DeleteFunc(slices.Concat(s.Findings.All, health), func(h finding.Finding) bool {
		return h.Accepted
	})
	a.Ledger.RLock()
	skew := a.Ledger.Skew
	a.Ledger.RUnlock()
	now.conditions = s.Conditions(slices.Concat(now.looked, a.ownFindings(), skewFinding(skew)), skew)
	return now
}

// ownFindings is what the agent knows to be wrong without the doctor's checks. Reasons to refuse are not listed here:
// Snapshot.Conditions finds them.
func (a *Agent) ownFindings() []finding.Finding {
	return slices.Concat(
		a.Warnings.All(),
		a.Disconnected(),
		a.Copies(),
		a.Crowded(),
		a.fullDiskFinding(),
		a.stuckFinding(),
		a.unopenedFinding(),
		a.unwrittenFinding(),
	)
}

func skewFinding(skew statement.Seconds) []finding.Finding {
	if max(skew, -skew) <= ledger.MaxHarmlessSkew {
		return nil
	}
	return []finding.Finding{{ID: "clock_skew", Where: "clock", Kind: finding.Unfit,
		What: fmt.Sprintf(hoststate.SkewText, skew), Next: "set the clock that is wrong: timedatectl, on both"}}
}

func (a *Agent) fullDiskFinding() []finding.Finding {
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	if a.Ledger.Disk == nil || !a.Ledger.Roomy {
		return nil
	}
	return []finding.Finding{{ID: "disk_full", Where: a.Spool.Path(), Kind: finding.Unfit,
		What: "the disk is full: grants open only while there is room for their ends", Next: "make room"}}
}

func (a *Agent) stuckFinding() []finding.Finding {
	since := time.Duration(a.readiness.busySince.Load())
	if since == 0 || a.Clock.Boot()-since < stuckAfter {
		return nil
	}
	return []finding.Finding{{ID: "agent_stuck", Where: "agent", Kind: finding.Connection, Fails: finding.EveryPart,
		What: "the agent opens and ends no grant, because it waits for systemd, sudo's tools or the disk",
		Next: "systemctl status; journalctl -u pim-hostd"}}
}

// grantFailure is what the loop could not do for a grant; err is nil if it could.
type grantFailure struct {
	stem broker.Stem
	err  error
}

// stillFails returns the grant of a failure, if it is live: then the loop tries again.
func (a *Agent) stillFails(f *grantFailure) (ledger.View, bool) {
	if f == nil || f.err == nil {
		return ledger.View{}, false
	}
	v, err := a.Ledger.ByStem(f.stem)
	return v, err == nil && a.Clock.Now() < v.Until
}

// unopenedFinding lasts while the agent tries to open a grant, and no other has opened since: the next would fail too.
func (a *Agent) unopenedFinding() []finding.Finding {
	failure := a.readiness.unopened.Load()
	v, fails := a.stillFails(failure)
	if !fails {
		return nil
	}
	return []finding.Finding{{ID: "grant_not_opened", Where: "agent", Kind: finding.Unfit, Fails: finding.EveryPart,
		What: fmt.Sprintf("grant %s does not open: %v", v.ID, failure.err), Next: "journalctl -u pim-hostd -p err"}}
}

// unwrittenFinding lasts while a grant is open without the sudo rules that could not be written.
func (a *Agent) unwrittenFinding() []finding.Finding {
	failure := a.readiness.unwritten.Load()
	v, fails := a.stillFails(failure)
	if !fails {
		return nil
	}
	v.Gate.RLock()
	defer v.Gate.RUnlock()
	if v.Opened == nil || !v.Opened.RulesHidden {
		return nil
	}
	return []finding.Finding{{ID: "grant_not_opened", Where: "sudo", Kind: finding.Unfit, Fails: finding.Parts(finding.Sudo),
		What: fmt.Sprintf("grant %s has no sudo rules: %v", v.ID, failure.err), Next: "journalctl -u pim-hostd -p err"}}
}

// stateOf cuts an assessment to the size that brokers take.
func (a *Agent) stateOf(now assessment) hoststate.State {
	state := hoststate.State{Mode: now.mode, Version: a.Version, PolicyVersion: policy.Version,
		Checking: now.checking || now.untried, More: max(0, len(now.conditions)-hoststate.MaxFindings)}
	short := func(s string) string { return text.Shorten(text.Printable(s), hoststate.MaxFindingText) }
	for _, c := range now.conditions[:len(now.conditions)-state.More] {
		sent := hoststate.Finding{ID: short(string(c.ID)), Where: short(c.Where), What: short(c.What), Next: short(c.Next),
			AllRoles: c.AllRoles || len(c.Roles) > hoststate.MaxFindingRoles, WayPast: now.byDoctor(c) && c.IsWayPast()}
		for _, part := range c.Parts {
			sent.Refuses = append(sent.Refuses, string(part))
		}
		if !sent.AllRoles {
			sent.Roles = c.Roles
		}
		state.Findings = append(state.Findings, sent)
	}
	return state
}
