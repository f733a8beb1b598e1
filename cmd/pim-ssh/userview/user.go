package userview

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Description is what the policy says about a user. It serves user list, user show, their JSON, and the web.
type Description struct {
	User   statement.Person `json:"user"`
	Listed bool             `json:"listed"`
	policy.PersonEntry
	Duties   []string             `json:"duties"`
	Groups   []string             `json:"groups"`
	Eligible []statement.RoleName `json:"eligible"` // includes eligibility that starts later
	Approves []statement.RoleName `json:"approves"`
	Caveat   string               `json:"caveat,omitzero"` // why these lists may be incomplete

	// Limits describes each eligibility that has dates or covers only some hosts, as in "root until …".
	Limits []string `json:"limits,omitempty"`

	EligibilityLines []string `json:"-"` // the roles in Eligible, with their dates and hosts
}

// Describe returns what the policy says about a user, who need not be listed in it.
func Describe(c *cli.Connection, user statement.Person) Description {
	doc := c.Policy()
	d := Description{User: user}
	_, d.Listed = doc.People[user]
	if d.Listed {
		// c.Policy() is a view of the policy for the current SSO session. If the user logged in with SSO and without
		// their listed key, that view hides the rights that the policy gives them by name. We must show those rights,
		// so switch to the plain policy.
		doc = doc.As(nil)
	}

	d.PersonEntry, _ = doc.Entry(user)
	d.Duties = dutiesOf(doc, user)
	for _, group := range lists.SortedKeys(doc.Groups) {
		if slices.Contains(doc.Groups[group], user) {
			d.Groups = append(d.Groups, string(group))
		}
	}

	for _, role := range lists.SortedKeys(doc.Roles) {
		var own []string
		for _, e := range doc.EligibilityOf(user, role) {
			if e.Until == 0 || c.Clock() < e.Until {
				d.Eligible = append(d.Eligible, role)
				own = append(own, string(role)+strings.TrimPrefix(e.String(), string(e.Who)))
			}
		}
		d.EligibilityLines = append(d.EligibilityLines, own...)
		if !slices.Contains(own, string(role)) { // otherwise the user also has the role without any limit
			d.Limits = append(d.Limits, own...)
		}
		// Decides takes the age of a request, because fallback approvers may approve only after it has waited for a
		// while. Pass a huge age, so that they count as approvers too.
		if doc.Decides(user, role, math.MaxInt32) {
			d.Approves = append(d.Approves, role)
		}
	}
	d.Eligible = slices.Compact(d.Eligible)

	switch {
	case user.FromDirectory():
		d.Caveat = "The policy does not list SSO users. Only the identity provider knows whether this one exists, and " +
			"which groups give them roles."
	case d.Listed && doc.HasSSO():
		d.Caveat = "SSO groups may give this user more roles. Only the identity provider knows their members."
	case !d.Listed && len(d.Duties) == 0:
		d.Caveat = "The current policy does not list this user."
	}
	return d
}

func dutiesOf(doc *policy.Document, user statement.Person) (duties []string) {
	_, isWorkload := doc.Machines[user]
	_, isCustodian := doc.Custodians()[policy.CustodianName(user)]
	for duty, has := range map[string]bool{"steward": doc.Steward(user), "operator": doc.Operator(user), "auditor": doc.Auditor(user),
		"blocker": doc.Blocker(user), "custodian": isCustodian, "workload identity": isWorkload} {
		if has {
			duties = append(duties, duty)
		}
	}
	slices.Sort(duties)
	return duties
}

// Facts returns the user's account, duties and groups as card fields.
func (d Description) Facts() []term.Field {
	return []term.Field{{Label: "account", Lines: cli.NonEmpty(string(d.Account))}, {Label: "is", Lines: d.Duties},
		{Label: "groups", Lines: d.Groups}}
}

// Folded returns the user's credentials, which a web page shows in a collapsed section.
func (d Description) Folded() []term.Field {
	if !d.Listed {
		return nil
	}
	var subjects []string
	for _, issuer := range lists.SortedKeys(d.Subjects) {
		subjects = append(subjects, string(issuer)+"="+cmp.Or(d.Subjects[issuer], "none"))
	}
	return []term.Field{{Label: "keys", Lines: cli.Fingerprints(d.Keys)}, {Label: "passkeys", Lines: cli.Fingerprints(d.Passkeys)},
		{Label: "subjects", Lines: subjects}}
}
