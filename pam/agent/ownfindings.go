package agent

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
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

func (a *Agent) fullDiskFinding() []finding.Finding {
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	if a.Ledger.Disk == nil || !a.Ledger.Roomy {
		return nil
	}
	return []finding.Finding{{ID: "disk_full", Where: a.Spool.Path(), Kind: finding.Unfit,
		What: "the disk is full: grants open only while there is room for their ends", Next: "make room"}}
}

// stuckAfter is how long one step of the loop may take before the host stops saying that it would open a grant.
const stuckAfter = 6 * time.Second

func (a *Agent) stuckFinding() []finding.Finding {
	since := time.Duration(a.progress.busySince.Load())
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
	failure := a.progress.unopened.Load()
	v, fails := a.stillFails(failure)
	if !fails {
		return nil
	}
	return []finding.Finding{{ID: "grant_not_opened", Where: "agent", Kind: finding.Unfit, Fails: finding.EveryPart,
		What: fmt.Sprintf("grant %s does not open: %v", v.ID, failure.err), Next: "journalctl -u pim-hostd -p err"}}
}

// unwrittenFinding lasts while a grant is open without the sudo rules that could not be written.
func (a *Agent) unwrittenFinding() []finding.Finding {
	failure := a.progress.unwritten.Load()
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
