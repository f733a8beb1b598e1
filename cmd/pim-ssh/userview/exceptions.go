package userview

import (
	"cmp"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

// exception is a way in which a role can be granted without approval.
type exception string

// All the ways in which a role can be granted without approval.
const (
	exceptionActive     exception = "active"     // the role's "active" setting approves some users in advance
	exceptionUnapproved exception = "unapproved" // every eligible user gets the role without approval
	exceptionEmergency  exception = "emergency"  // granted without approval, but reviewed afterwards
)

// standingJSON is one line of `standing -o json`.
type standingJSON struct {
	Exception exception          `json:"exception"`
	Role      statement.RoleName `json:"role"`
	Who       []policy.Name      `json:"who"`
	People    []statement.Person `json:"people"` // the users that Who expands to
	Hosts     string             `json:"hosts"`
	From      statement.Time     `json:"from,omitzero"`
	Until     statement.Time     `json:"until,omitzero"` // zero if the exception never expires
	Signed    string             `json:"signed"`         // the credential that must sign the request; see signedBy
	Gives     []string           `json:"gives"`
}

// PrintExceptions lists the access that the current policy gives without approval.
func PrintExceptions(c *cli.Connection) error {
	doc := c.Policy()
	var all []standingJSON
	for _, name := range lists.SortedKeys(doc.Roles) {
		all = append(all, exceptions(doc, name, c.Clock())...)
	}
	if c.JSON() {
		return c.Term.JSONLines(all)
	}
	if len(all) == 0 {
		c.Term.Info("none: every role in policy revision %d requires approval", c.Chain().Ref().Revision)
		return nil
	}

	rows := make([][]term.Cell, len(all))
	for i, one := range all {
		until := term.Cell{Text: "for ever", OnTerminal: "forever"}
		if one.Until != 0 {
			until = term.Cell{Text: c.Instant(one.Until)}
		}
		who := text.Strings(one.People)
		for _, name := range one.Who {
			if c.Policy().IssuerOf(name) != "" { // a workload identity, or a group whose members the policy does not list
				who = append(who, string(name))
			}
		}
		rows[i] = append(term.Cells(string(one.Exception), string(one.Role), cli.List(who), one.Hosts), until,
			term.Cell{Text: one.Signed, OnTerminal: signedOnTerminal[one.Signed]}, term.Cell{Text: strings.Join(one.Gives, "; ")})
	}
	c.Term.PrintTable(term.Table{Header: []string{"EXCEPTION", "ROLE", "WHO", "HOSTS", "UNTIL", "SIGNED BY", "GIVES"},
		Rows: rows, Whole: true, Optional: hostview.OptionalColumns(c, "SIGNED BY", "UNTIL")})
	return nil
}

// exceptions returns the ways to get a role without approval, leaving out those that have expired.
func exceptions(doc *policy.Document, name statement.RoleName, now statement.Time) []standingJSON {
	role := doc.Roles[name]
	var found []standingJSON
	add := func(how exception, signed string, limits policy.Eligibility, who ...policy.Name) {
		if len(who) > 0 && (limits.Until == 0 || limits.Until > now) {
			found = append(found, standingJSON{
				Exception: how, Role: name, Who: who, People: doc.Members(who), Hosts: hostsText(role, limits),
				From: limits.From, Until: limits.Until, Signed: withWorkloads(doc, who, signed), Gives: policyfile.Gives(role),
			})
		}
	}
	for _, e := range role.Active {
		add(exceptionActive, signedWithAnyKey, e, e.Who)
	}
	if !role.NeedsNoApproval() {
		return found
	}

	how := exceptionUnapproved
	if role.Emergency {
		how = exceptionEmergency
	}
	add(how, signedBy(role), policy.Eligibility{}, role.Eligible...)
	for _, e := range role.Dated {
		add(how, signedBy(role), e, e.Who)
	}
	return found
}

func hostsText(role policy.Role, e policy.Eligibility) string {
	if e.Hosts == nil {
		return cmp.Or(policyfile.ShortSelector(role.Hosts), cli.Scope(nil, nil))
	}
	return policyfile.ShortSelector(*e.Hosts)
}

// The values of standingJSON.Signed. Do not reword them, because JSON and piped output must stay backward compatible.
// To change what a terminal shows, add to signedOnTerminal.
const (
	signedWithAnyKey = "any key"
	signedWithTouch  = "security key, touched"
	signedWithPIN    = "security key, holder verified"
	signedWithMFA    = "sign-in with a second factor"
	signedWithToken  = "workload identity token"
)

var signedOnTerminal = map[string]string{signedWithMFA: "SSO with MFA"}

// signedBy says which credential must sign a request for a role that needs no approval.
func signedBy(role policy.Role) string {
	switch {
	case role.Factors.Ask == policy.SecurityKey:
		return signedWithPIN
	case role.Factors.Ask == policy.SignInFactor:
		return signedWithMFA
	case role.NeedsTouch():
		return signedWithTouch
	}
	return signedWithAnyKey
}

// withWorkloads returns the text of the SIGNED BY column, which says what credential a request needs. forUsers is the
// text for human users. Workload identities need only their token, so the text is adjusted if "who" includes any.
func withWorkloads(doc *policy.Document, who []policy.Name, forUsers string) string {
	workloads := 0
	for _, name := range who {
		if _, is := doc.Machines[statement.Person(name)]; is {
			workloads++
		}
	}
	switch {
	case workloads > 0 && workloads == len(who):
		return signedWithToken
	case workloads == 0 || forUsers == signedWithAnyKey:
		return forUsers
	}
	return forUsers + "; or " + signedWithToken
}
