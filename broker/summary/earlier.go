package summary

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// EarlierPeriod is how far back a user's earlier grants and requests are shown.
const EarlierPeriod = 90 * statement.Day

// Earlier lists a requester's latest grants for the same role, for an approver to see.
type Earlier struct {
	Grants     []EarlierGrant                         `json:"grants"` // the newest first
	More       bool                                   `json:"more"`   // the period may contain more grants
	Enrolments map[statement.HostName]statement.Proof `json:"enrolments"`
}

// EarlierGrant is the brokers' unverified summary of a grant, with the signed messages that prove part of it.
type EarlierGrant struct {
	Outline `json:",embed"`
	Dossier broker.Dossier `json:"dossier"`
	// Reports are the hosts' latest signed reports of sudo commands, refusals and changes left behind.
	Reports []statement.Proof `json:"reports"`

	// notable[i] has the kind of each item in Reports[i] that approvers are shown (see NotableText). A batch can have
	// several such items.
	notable [][]statement.ReportWhat
}

// Outline is a shortened Access. See Access for the meaning of its fields.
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
	Partial  bool             `json:"partial,omitzero"` // the counts omit older reports, as there were too many to read

	SummedReports int `json:"summed_reports,omitzero"`
	SummedRuns    int `json:"summed_runs,omitzero"`
}

// EarlierOfKind is how many items of each kind an approver sees per grant: sudo commands, refusals, and reports of
// changes left behind.
const EarlierOfKind = 5

// Keep adds a report to g.Reports if it contains a sudo command, a refusal or changes left behind. Approvers see only
// the latest EarlierOfKind items of each kind, so Keep also removes older reports that are no longer needed.
func (g *EarlierGrant) Keep(proof statement.Proof, report statement.Report) {
	// Collect the kind of each item to show. The code below compares only kinds[0], because all are equal: the only
	// such items that a batch can hold are sudo commands.
	var kinds []statement.ReportWhat
	for _, r := range report.Each() {
		if NotableText(r) != "" {
			kinds = append(kinds, r.What)
		}
	}
	if len(kinds) == 0 {
		return
	}

	g.Reports = append(g.Reports, proof)
	g.notable = append(g.notable, kinds)
	for i, later := len(g.notable)-1, 0; i >= 0; i-- {
		switch {
		case g.notable[i][0] != kinds[0]:
		case later < EarlierOfKind:
			later += len(g.notable[i])
		default:
			g.Reports = slices.Delete(g.Reports, i, i+1)
			g.notable = slices.Delete(g.notable, i, i+1)
		}
	}
}

// NotableText returns a report's sudo command, reason for a refusal, or changes left behind. It returns "" for other
// reports.
func NotableText(r statement.Report) string {
	switch r.What {
	case statement.CommandRan:
		return r.Command
	case statement.SessionRefused:
		return r.Why
	case statement.ResidueFound:
		if found := r.LeftBehind(); found.Cleared == "" && !found.IsUnknown() {
			return found.Summary()
		}
	}
	return ""
}

// SumUp copies the grant's details and activity counts from a into g.Outline. If the grant was returned or revoked, it
// also records that in g.Dossier.Ended.
func (g *EarlierGrant) SumUp(a *Access) {
	g.Outline = Outline{ID: broker.GrantID(a.ID), Where: a.Where(), From: a.From, Until: a.Until, Reason: a.Reason,
		Ticket: a.Ticket, Approvers: a.Approvers, State: broker.Phase(a.State), EndedAt: a.EndedAt, EndedBy: a.EndedBy,
		EndedWhy: a.EndedWhy, Logins: a.Logins, SudoRuns: a.SudoRuns, Refusals: a.Refusals, Residues: len(a.Residue),
		Partial: g.Partial, SummedReports: a.SummedReports, SummedRuns: a.SummedRuns}
	switch g.State {
	case broker.PhaseReturned:
		g.Dossier.Ended = &broker.Ended{How: broker.EndedByReturn, At: a.EndedAt}
	case broker.PhaseRevoked:
		g.Dossier.Ended = &broker.Ended{How: broker.EndedByRevoke, At: a.EndedAt}
	}
}
