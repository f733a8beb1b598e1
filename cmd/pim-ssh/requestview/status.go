package requestview

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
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

// Status is the state of a request, or of its grant once it has one.
type Status string

// The statuses.
const (
	Pending     Status = "pending"
	Invalid     Status = "invalid" // the request cannot be granted, whoever approves it
	Denied      Status = "denied"
	Scheduled   Status = "scheduled"
	Active      Status = "active"
	Cancelled   Status = "cancelled" // the requester withdrew the request or ended the grant
	Ended       Status = "ended"     // the requester ended a command's grant, as pim-ssh run does after the command
	Revoked     Status = "revoked"
	Expired     Status = "expired"
	Unconfirmed Status = "unconfirmed" // the grant ended early, but some host has not confirmed that
	Unverified  Status = "unverified"
)

// StatusOf returns the status of a request. It never returns Unconfirmed, which needs the hosts' reports.
func StatusOf(r client.Request, now statement.Time) Status {
	switch state := r.State(now); {
	case r.Grant != nil:
		return StatusOfPhase(r.Grant.Phase(now), r.Command.Text)
	case state == api.Pending && r.Invalid != nil:
		return Invalid
	case state == api.Pending:
		return Pending
	case state == api.Denied:
		return Denied
	case state == api.Withdrawn:
		return Cancelled
	}
	return Expired
}

// StatusOfPhase is the status of a grant, which may be for a command.
func StatusOfPhase(phase broker.Phase, command string) Status {
	switch phase {
	case broker.PhaseWaiting:
		return Scheduled
	case broker.PhaseActive:
		return Active
	case broker.PhaseReturned:
		if command != "" {
			return Ended
		}
		return Cancelled
	case broker.PhaseRevoked:
		return Revoked
	}
	return Expired
}

// Label is the text of the status badge.
func (s Status) Label() string {
	switch s {
	case Invalid:
		return "cannot be granted"
	case Unconfirmed:
		return "end not confirmed"
	}
	return string(s)
}

// Tone is the colour of the status on a terminal.
func (s Status) Tone() term.Tone {
	switch s {
	case Pending, Scheduled:
		return term.Normal
	case Active:
		return term.Good
	case Denied, Revoked:
		return term.Danger
	case Cancelled, Ended, Expired:
		return term.Faint
	}
	return term.Waiting
}
