package summary

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/inventory"
	"pim-ssh/broker/statement"
)

// EarlierPeriod is how far back an approver sees.
const EarlierPeriod = 90 * statement.Day

// Earlier is the last grants that the person of a request had under its role.
type Earlier struct {
	Grants     []EarlierGrant                         `json:"grants"` // the newest first
	More       bool                                   `json:"more"`   // the period has others, or may have
	Enrolments map[statement.HostName]statement.Proof `json:"enrolments"`
}

// EarlierGrant is what brokers say of a grant, with the statements that prove a part of it.
type EarlierGrant struct {
	Outline `json:",embed"`
	Dossier broker.Dossier    `json:"dossier"`
	Reports []statement.Proof `json:"reports"` // the last sudo commands, refusals and reports of residue

	kinds []statement.ReportWhat // of Reports
}

// Outline is an Access in short. The fields of the same name mean the same.
type Outline struct {
	ID        broker.GrantID     `json:"id"`
	Where     []string           `json:"where"` // hosts, or labels
	From      statement.Time     `json:"from"`
	Until     statement.Time     `json:"until"`
	Reason    string             `json:"reason"`
	Ticket    string             `json:"ticket"`
	Approvers []statement.Person `json:"approvers"`

	State    broker.Phase     `json:"state"`
	EndedAt  statement.Time   `json:"ended_at,omitzero"`
	EndedBy  statement.Person `json:"ended_by,omitzero"`
	EndedWhy string           `json:"ended_why,omitzero"`
	Logins   int              `json:"logins"`
	SudoRuns int              `json:"sudo_runs"`
	Refusals int              `json:"refusals"`
	Residues int              `json:"residues"`
	Partial  bool             `json:"partial,omitzero"` // only the last reports were counted
}

// Keep adds a report if it is a sudo command, a refusal or residue, and keeps the last so many of its kind.
func (g *EarlierGrant) Keep(proof statement.Proof, limit int) {
	r := Body[statement.Report](proof)
	if NotableText(r) == "" {
		return
	}
	g.Reports, g.kinds = append(g.Reports, proof), append(g.kinds, r.What)
	if len(slices.DeleteFunc(slices.Clone(g.kinds), func(what statement.ReportWhat) bool { return what != r.What })) > limit {
		oldest := slices.Index(g.kinds, r.What)
		g.Reports, g.kinds = slices.Delete(g.Reports, oldest, oldest+1), slices.Delete(g.kinds, oldest, oldest+1)
	}
}

// NotableText returns a report's sudo command, cause of a refusal, or residue; "" for any other report.
func NotableText(r statement.Report) string {
	switch r.What {
	case statement.CommandRan:
		return r.Command
	case statement.SessionRefused:
		return r.Why
	case statement.ResidueFound:
		if found := inventory.ParseResidue(r.Items); found.Cleared == "" && !found.IsUnknown() {
			return found.Summary()
		}
	}
	return ""
}

// SumUp fills in the outline, and the dossier's end.
func (g *EarlierGrant) SumUp(a *Access) {
	g.Outline = Outline{ID: broker.GrantID(a.ID), Where: a.Scope(), From: a.From, Until: a.Until, Reason: a.Reason,
		Ticket: a.Ticket, Approvers: a.Approvers, State: broker.Phase(a.State), EndedAt: a.EndedAt, EndedBy: a.EndedBy,
		EndedWhy: a.EndedWhy, Logins: a.Logins, SudoRuns: a.SudoRuns, Refusals: a.Refusals, Residues: len(a.Residue),
		Partial: g.Partial}
	switch g.State {
	case broker.PhaseReturned:
		g.Dossier.Ended = &broker.Ended{How: broker.EndedByReturn, At: a.EndedAt}
	case broker.PhaseRevoked:
		g.Dossier.Ended = &broker.Ended{How: broker.EndedByRevoke, At: a.EndedAt}
	}
}
