package requestview

import (
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/cmd/pim-ssh/term"
)

// RoleOf returns the part of its role that a request is for.
func RoleOf(r client.Request) policy.Role {
	role := r.Under.Roles[r.Role]
	if r.IsCommand() {
		role = role.ForCommand(r.Command.Account)
		role.CommandsOnly = true
	}
	return role
}

// riskOf rates a command like a shell in its account, because a command can fetch a script.
func riskOf(r client.Request) lint.Risk {
	if !r.IsCommand() {
		return lint.RiskOf(r.Under, r.Role)
	}
	risk := lint.RiskOfRole(r.Under, RoleOf(r))
	risk.Why = "a command " + risk.Why
	return risk
}

// CommandField shows all of a command on a card. It shows nothing for "".
func CommandField(command string) term.Field {
	if command == "" {
		return term.Field{}
	}
	return term.Field{Label: "command", Weight: term.Notable, Lines: []string{command}, Quoted: true, IsShell: true}
}
