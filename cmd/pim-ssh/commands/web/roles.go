package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// inOrderOfUse puts the user's everyday roles first, then their emergency roles, and then the rest.
func inOrderOfUse(c *cli.Connection, names []statement.RoleName) []statement.RoleName {
	doc := c.Policy()
	own := lists.Keep(names, func(name statement.RoleName) bool { return doc.Eligible(c.Person(), name) })
	everyday := lists.Keep(own, func(name statement.RoleName) bool { return !doc.Roles[name].Emergency })
	return slices.Concat(everyday, lists.Without(own, everyday...), lists.Without(names, own...))
}

// roleRow is a role of the policy. Every user has the whole policy, so every user may see it.
type roleRow struct {
	roleOffer
	Hosts      string
	Eligible   members // includes eligibility that starts later
	MayRequest bool
}

// members lists who may do something with a role, such as request it. SSO groups are listed by name, because only the
// identity provider knows who is in them.
type members struct {
	Users  []statement.Person
	Groups []policy.Name
}

func membersOf(doc *policy.Document, names []policy.Name) members {
	m := members{doc.Members(names), policy.DirectoryGroups(names)}
	for _, name := range names {
		if _, isWorkload := doc.Machines[statement.Person(name)]; isWorkload {
			m.Users = lists.AppendNew(m.Users, statement.Person(name))
		}
	}
	return m
}

func (m members) String() string {
	return cmp.Or(summary.Some(append(text.Strings(m.Groups), text.Strings(m.Users)...), ", "), "nobody")
}

func newRoleRow(c *cli.Connection, name statement.RoleName) roleRow {
	doc := c.Policy()
	r := roleRow{roleOffer: newRoleOffer(c, name)}
	names := slices.Clone(r.Role.Eligible)
	for _, e := range slices.Concat(r.Role.Dated, r.Role.Active) {
		if e.Until == 0 || c.Clock() < e.Until {
			names = append(names, e.Who)
		}
	}
	r.Eligible = membersOf(doc, names)
	r.MayRequest = doc.Eligible(c.Person(), name)
	r.Approvals = requestview.ShortApprovals(doc, name, "")
	if r.Role.Admin == "" {
		r.Hosts = policyfile.ShortSelector(r.Role.Hosts)
	}
	return r
}

func readRoles(_ context.Context, c *cli.Connection, query url.Values) (content, error) {
	doc := c.Policy()
	var rows []roleRow
	for _, name := range inOrderOfUse(c, lists.SortedKeys(doc.Roles)) {
		rows = append(rows, newRoleRow(c, name))
	}
	list := layout.NewList("roles", query, rows, func(r roleRow) string {
		return fmt.Sprintln(r.searchText(), r.Hosts, r.Eligible.Users, r.Eligible.Groups)
	}, layout.Facet[roleRow]{Name: "risk", Label: "Risk", Of: func(r roleRow) string { return string(r.Risk.Level) }})
	return content{layout.Counted("Roles", len(rows)), "roles", struct {
		layout.List[roleRow]
		Policy   *policy.Document
		Oversees bool
	}{list, doc, c.Oversees()}}, nil
}

type rolePage struct {
	roleRow
	Approvers members
	Facts     []term.Field
	YAML      []string
	Related   related
}

func (s *server) readRole(ctx context.Context, c *cli.Connection, query url.Values) (_ content, err error) {
	doc := c.Policy()
	name := statement.RoleName(query.Get("name"))
	role, known := doc.Roles[name]
	if !known {
		return content{}, cli.Missing("pim-ssh policy log", "The current policy has no role %.80s.", name)
	}

	p := rolePage{roleRow: newRoleRow(c, name), Approvers: membersOf(doc, role.ApproverNames()), YAML: policyfile.RoleLines(role)}
	p.Facts = append(givesFields(role), []term.Field{
		term.NewField("maximum", p.Longest),
		term.NewField("approvals", p.Approvals),
		{Label: "trust", Lines: policyfile.ExposureLines(doc, name, c.Clock())},
	}...)
	p.Related, err = s.readRelated(ctx, c, subject{"role", string(name),
		func(r requestview.Summary) bool { return r.Role == name }, func(a alertRow) bool { return a.Role == name }})
	return content{"Role " + string(name), "role", p}, err
}

func givesFields(role policy.Role) []term.Field {
	return []term.Field{
		{Label: "gives", Verbatim: true, Lines: policyfile.Gives(role)},
		{Label: "recorded", Lines: cli.NonEmpty(policyfile.Recorded(role.Record))},
	}
}
