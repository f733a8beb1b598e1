package summary

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// EarlierPeriod is how far back a user's earlier grants and requests are shown.
const EarlierPeriod = 90 * statement.Day

// Earlier is the history that an approver sees next to a request: the requester's most recent grants for the same role.
type Earlier struct {
	Grants []EarlierGrant `json:"grants"` // the newest first
	// More is true if grants within EarlierPeriod may be missing from the list.
	More       bool                                   `json:"more"`
	Enrolments map[statement.HostName]statement.Proof `json:"enrolments"`
	Before     `json:",embed"`
}

// Before is what only the brokers report about a requester's past.
type Before struct {
	Total  int     `json:"total,omitzero"` // all their grants of the role
	Denial *Denial `json:"denial,omitzero"`
}

// Denial is the latest denial of the same command and input, on the same host.
type Denial struct {
	By  statement.Person `json:"by"`
	At  statement.Time   `json:"at"`
	Why string           `json:"why"`
}

// EarlierGrant describes one of a requester's past grants. The Outline is the brokers' unverified summary. The other
// fields hold signed messages, with which a client can verify parts of that summary.
type EarlierGrant struct {
	Outline `json:",embed"`
	Dossier broker.Dossier `json:"dossier"`
	// Reports are the latest signed reports from hosts about this grant: sudo commands, refusals, and changes found
	// after the grant.
	Reports []statement.Proof `json:"reports"`

	// notable runs parallel to Reports. For each report, it lists the kinds of the items that approvers are shown (see
	// NotableText). A batch can have several such items, for example one CommandRan for each sudo command.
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
	Command   string             `json:"command,omitzero"` // clients take it from the signed request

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

// Keep adds a report to g.Reports if approvers should see it: a sudo command, a refusal, or changes found after the
// grant. Approvers see only the newest few of each kind (EarlierOfKind), so Keep also removes older reports that would
// no longer be shown.
func (g *EarlierGrant) Keep(proof statement.Proof, report statement.Report) {
	// List the kind of each item in the report that approvers should see. Only a batch can have several, and those are
	// all sudo commands. So kinds[0] can stand for the whole report below.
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

// SumUp fills in g.Outline with the details and activity counts of the given Access. If the grant was returned or
// revoked, it also sets g.Dossier.Ended.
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
