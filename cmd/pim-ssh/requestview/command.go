package requestview

import (
	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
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

// InputField shows all of a command's input on a card. In a prompt it comes first, so that the rest stays on the screen.
func InputField(input string) term.Field {
	return term.Field{Label: "input", Lines: term.Listing(input), Quoted: true, IsShell: true, IsListing: true}
}

// Granted names what a request is for: its role, or one command.
func Granted(r client.Request) string { return summary.Granted(r.Role, r.Command.Account) }

// PhaseText is the state of a grant, for display.
func PhaseText(c *cli.Connection, g broker.Grant) string {
	return c.StateOf(string(g.Phase(c.Clock())), g.Command)
}
