package agent

import (
	"os"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/sessions"
)

// Observer is told what happens on this host. Nothing that it does allows a start or delays an end: only Flush and Send
// may wait.
type Observer interface {
	ledger.Reports
	SessionOpened(sessions.Session)
	SessionClosed(sessions.Session)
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

// Policy returns the policy in force.
func (a *Agent) Policy() *policy.Document { return a.Ledger.Facts().Chain.Current() }

// BrokerRules is the version of the rules by which brokers decide; 0 before the first contact.
func (a *Agent) BrokerRules() int64 { return a.Rules.Load() }

// HasWindowFile reports whether an agent opened the grant since the machine started.
func (a *Agent) HasWindowFile(stem broker.Stem) bool {
	_, err := os.Lstat(a.recordPath(stem))
	return err == nil
}
