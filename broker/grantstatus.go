package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Phase is the stage of a grant's life. The waiting, active and expired ("lapsed") phases depend only on the time.
type Phase string

// The phases of a grant. PhaseWaiting means that its window has not begun, and PhaseLapsed that it has expired.
const (
	PhaseWaiting  Phase = "waiting"
	PhaseActive   Phase = "active"
	PhaseLapsed   Phase = "lapsed"
	PhaseReturned Phase = "returned"
	PhaseRevoked  Phase = "revoked"
)

// Phase returns the grant's phase at now. A grant that ended early counts as revoked unless its holder returned it.
func (g Grant) Phase(now statement.Time) Phase {
	switch {
	case g.Ended != nil && g.Ended.How == EndedByReturn:
		return PhaseReturned
	case g.Ended != nil:
		return PhaseRevoked
	default:
		return g.WindowPhase(now)
	}
}

// WindowPhase returns the phase that follows from the window alone.
func (s Scope) WindowPhase(now statement.Time) Phase {
	switch {
	case now >= s.Until:
		return PhaseLapsed
	case now < s.From:
		return PhaseWaiting
	default:
		return PhaseActive
	}
}

// RaisesAlarm reports whether the grant raises an alert because nobody approved it. For an emergency role, it does.
// Using any other role that needs no approval is routine, and raises an alert only if the policy asks for that.
func (g Grant) RaisesAlarm(doc *policy.Document) bool {
	role := doc.Roles[g.Role]
	set := doc.Alerts[policy.UnapprovedGrant]
	isWanted := role.OnAlert[policy.UnapprovedGrant] != "" || (set != policy.AlertSetting{} && set.Severity != policy.Off)
	return (role.Emergency || isWanted) && g.IsUnapproved(doc)
}

// IsUnapproved reports whether the grant was given without any approval. Unlike g.Alarm, it is false if the stewards
// have preapproved the holder in the role's Active list. Preapproval is ignored for emergency roles.
func (g Grant) IsUnapproved(doc *policy.Document) bool {
	doc = doc.As(g.SignIn)
	active := doc.ActiveFor(g.Person, g.Role, g.Hosts, g.From) || doc.ActiveEverywhere(g.Person, g.Role, g.From)
	return g.Alarm && (doc.Roles[g.Role].Emergency || !active)
}
