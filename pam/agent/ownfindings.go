package agent

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/agent/shortage"
	"pim-ssh/pam/doctor/finding"
)

// progress is how the loop is getting on. Only the loop writes it.
type progress struct {
	busySince atomic.Int64                 // boottime at which the loop began its present step; 0 while it sleeps
	unopened  atomic.Pointer[grantFailure] // how the last opening of a grant went
	unwritten atomic.Pointer[grantFailure] // the last time that sudo rules were not written
}

// OwnFindings is what the agent knows to be wrong without the doctor's checks. Reasons to refuse are not listed here:
// Snapshot.MayStartPart returns them.
func (a *Agent) OwnFindings() []finding.Finding {
	return slices.Concat(
		a.shortages.Findings(),
		a.unappliedFindings(),
		a.ledger.Warnings(),
		a.config.Connection.Findings(),
		a.stuckFinding(),
		a.shortages.CannotOpen(),
		a.unopenedFinding(),
		a.unwrittenFinding(),
		a.recorderFinding(),
	)
}

// stuckAfter is how long one step of the loop may take before the host stops saying that it would open a grant.
const stuckAfter = 6 * time.Second

func (a *Agent) stuckFinding() []finding.Finding {
	since := time.Duration(a.progress.busySince.Load())
	if since == 0 || a.clock.Boot()-since < stuckAfter {
		return nil
	}
	return []finding.Finding{{ID: finding.AgentStuck, Where: "agent", Kind: finding.Connection, Fails: finding.EveryPart,
		What: "the agent is stuck waiting for systemd, sudo's tools or the disk, so it cannot activate or end grants",
		Next: "systemctl status; journalctl -u pim-hostd"}}
}

// grantFailure is what the loop could not do for a grant; err is nil if it could.
type grantFailure struct {
	stem broker.Stem
	err  error
}

// stillFails returns the grant of a failure, if it is live: then the loop tries again.
func (a *Agent) stillFails(f *grantFailure) (ledger.Grant, bool) {
	if f == nil || f.err == nil {
		return ledger.Grant{}, false
	}
	g, err := a.ledger.Proved(f.stem)
	return g, err == nil && a.clock.Now() < g.Until
}

// unopenedFinding lasts while the agent tries to open a grant, and no other has opened since: the next would fail too.
func (a *Agent) unopenedFinding() []finding.Finding {
	failure := a.progress.unopened.Load()
	g, fails := a.stillFails(failure)
	if !fails {
		return nil
	}
	return []finding.Finding{{ID: finding.GrantNotOpened, Where: "agent", Kind: finding.Unfit, Fails: finding.EveryPart,
		What: fmt.Sprintf("the agent could not activate its most recent grant (%s): %v", g.ID, failure.err),
		Next: shortage.Fix(failure.err)}}
}

// unwrittenFinding lasts while a grant is open without the sudo rules that could not be written.
func (a *Agent) unwrittenFinding() []finding.Finding {
	failure := a.progress.unwritten.Load()
	g, fails := a.stillFails(failure)
	if !fails {
		return nil
	}
	if open, _ := a.windows.state(g.Stem); open == nil || !open.rulesHidden {
		return nil
	}
	return []finding.Finding{{ID: finding.GrantNotOpened, Where: "sudo", Kind: finding.Unfit, Fails: finding.Parts(finding.Sudo),
		What: fmt.Sprintf("the sudo rules of grant %s are missing: %v", g.ID, failure.err),
		Next: shortage.Fix(failure.err)}}
}

// signalAlive notes that the loop has done one more step. It calls Watchdog at most once a second, because each call
// wakes PID 1.
func (a *Agent) signalAlive(now time.Duration) {
	if a.progress.busySince.Load() != 0 {
		a.progress.busySince.Store(int64(now))
	}
	if a.config.Watchdog == nil || (a.loop.watchdogAt != 0 && now-a.loop.watchdogAt < shortPause) {
		return
	}
	a.loop.watchdogAt = now
	a.config.Watchdog()
}
