package policy

import "pim-ssh/broker/statement"

// The deprecated methods below remain because programs written for an earlier release of broker/client may call them.
// Hosts do not need them, so they are implemented in other packages, outside the security-critical code. Importing
// those packages here would create an import cycle. The methods therefore call them through the function variables in
// Released.

// Released holds the functions that implement the deprecated methods in this file. Importing broker/client sets them.
// No other code should set or call them.
var Released struct {
	Warnings func(*Document, statement.Time) Problems

	OpenersWithPage func(*Document, statement.RoleName) []statement.IssuerName
}

// Warnings lists settings that are valid but probably mistakes. If the program does not import broker/client, it
// returns a single warning that nothing was checked.
//
// Deprecated: use lint.Warnings.
func (d *Document) Warnings(now statement.Time) Problems {
	if Released.Warnings == nil {
		return Problems{{Path: at("policy"), Msg: "was not checked for warnings: call lint.Warnings, or import pim-ssh/broker/client"}}
	}
	return Released.Warnings(d, now)
}

// OpenersWithPage returns the identity providers that could obtain a role only if the mobile approval server were
// compromised too. It panics unless the program imports broker/client, which supplies the implementation.
//
// Deprecated: use exposure.Analysis.ApprovalServer.
func (d *Document) OpenersWithPage(name statement.RoleName) []statement.IssuerName {
	return Released.OpenersWithPage(d, name)
}
