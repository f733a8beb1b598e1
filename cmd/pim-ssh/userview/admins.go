package userview

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Admins lists the permanent admins of one kind, such as the stewards. Permanent means that they do not have to request
// the right. `standing --json` prints one line for each kind.
type Admins struct {
	Kind   string   `json:"admin"`  // steward, operator, auditor, blocker or custodian
	Who    []string `json:"who"`    // users, directory groups or custodians
	Needed int      `json:"needed"` // how many of them must act together
	Signed string   `json:"signed"` // the credential that they must sign with, as in standingJSON
}

// PermanentAdmins lists the stewards, operators, auditors, blockers and custodians of a policy revision. It leaves out a kind that
// nobody holds permanently.
func PermanentAdmins(doc *policy.Document) []Admins {
	all := []Admins{
		{"steward", text.Strings(doc.Stewards.People), doc.Stewards.Threshold, describeAdminMFA(doc.Stewards.SecondFactor)},
		{string(statement.Operator), text.Strings(doc.Operators), 1, describeAdminMFA(doc.OperatorSecondFactor)},
		{string(statement.Auditor), append(text.Strings(doc.Auditors), text.Strings(doc.AuditorGroups)...), 1, signedWithAnyKey},
		{"blocker", text.Strings(doc.Blockers), 1, signedWithAnyKey},
	}
	if b := doc.Breakglass; b != nil {
		all = append(all, Admins{"custodian", cli.Names(b.Custodians), b.Needed, "break-glass key"})
	}
	return slices.DeleteFunc(all, func(a Admins) bool { return len(a.Who) == 0 })
}

func describeAdminMFA(factor policy.FactorKind) string {
	switch factor {
	case policy.SecurityKey:
		return signedWithPIN
	case policy.SecurityKeyTouch:
		return signedWithTouch
	}
	return signedWithAnyKey
}

var adminPowers = map[string]string{
	"steward":   "change the policy, and so grant any access",
	"operator":  "enrol and remove hosts, change the cluster, block, revoke, take backups (which contain the audit log)",
	"auditor":   "read the audit log and session recordings, review emergency access",
	"blocker":   "block any user except stewards and custodians",
	"custodian": "become root on every enforcing host, replace lost stewards",
}

// Powers says what these admins can do, and how many of them it takes.
func (a Admins) Powers() string {
	if a.Needed > 1 {
		return fmt.Sprintf("any %d together: %s", a.Needed, adminPowers[a.Kind])
	}
	return adminPowers[a.Kind]
}

// Names returns the admins' names, separated by commas.
func (a Admins) Names() string { return strings.Join(a.Who, ", ") }

// PrintAdmins lists the permanent admins of the current policy.
func PrintAdmins(c *cli.Connection) error {
	all := PermanentAdmins(c.Policy())
	if c.JSON() {
		return c.Term.JSONLines(all)
	}
	rows := make([][]term.Cell, len(all))
	for i, a := range all {
		rows[i] = term.Cells(a.Kind, cli.List(a.Who), a.Signed, a.Powers())
	}
	c.Term.Result("")
	c.Term.PrintTable(term.Table{Header: []string{"PERMANENT ADMIN", "WHO", "SIGNED BY", "CAN"}, Rows: rows, Whole: true})
	return nil
}
