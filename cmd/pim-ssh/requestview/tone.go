package requestview

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// RoleTone is the colour of a role on a terminal. It marks the roles that give access as root.
func RoleTone(role policy.Role) term.Tone {
	if lint.GivesRoot(role) {
		return term.Danger
	}
	return term.Normal
}

// StateTone is the colour of a request's state, or of its grant's once it has one.
func StateTone(r client.Request, now statement.Time) term.Tone {
	if r.Grant != nil {
		switch r.Grant.Phase(now) {
		case broker.PhaseActive:
			return term.Good
		case broker.PhaseWaiting:
			return term.Waiting
		case broker.PhaseRevoked:
			return term.Danger
		}
		return term.Faint
	}
	switch r.State(now) {
	case api.Pending:
		return term.Waiting
	case api.Denied:
		return term.Danger
	}
	return term.Faint
}
