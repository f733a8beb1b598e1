package agent

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// Observer is told what happens on this host. Nothing that it does allows a start or delays an end: no method waits.
type Observer interface {
	ledger.Reports
	SessionOpened(system.Session)
	SessionClosed(system.Session)
	// GrantOpening is called before anything of a grant is on the machine.
	GrantOpening(g broker.Grant, under *policy.Document)
	GrantOpened(broker.Grant)
	// GrantClosed is called when a grant is over and its unit has no processes.
	GrantClosed(broker.Stem)
	// Recovered is called once, by New. isClosed says which grants closed while no agent ran, and works only until
	// Recovered returns.
	Recovered(isClosed func(broker.Stem) bool)
	// PrivilegesChanged is called when a policy was applied to /etc.
	PrivilegesChanged()
}
