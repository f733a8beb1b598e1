package agent

import (
	"pim-ssh/broker"
	"pim-ssh/pam/ledger"
)

// reportEndOnce reports that a grant ended, once nothing of it is left on this machine. It ends nothing itself:
// endIfOver and the timers in pam/system do.
func (a *Agent) reportEndOnce(stem broker.Stem, e *ledger.Entry) {
	a.Ledger.Lock()
	t, unreported := e.Ended, e.Unreported
	if t != nil {
		e.Unreported = false
	}
	refused := e.Refused != nil
	a.Ledger.Unlock()
	if refused && len(e.Termination.Sessions) == 0 && !a.Reports.HasRoom() {
		return // a broker may have made it up, and takes no reports
	}
	if t != nil && (unreported || len(e.Termination.Sessions) > 0) {
		a.Reports.Ended(stem, t.How, len(e.Termination.Sessions), len(e.Termination.Processes))
	}
}
