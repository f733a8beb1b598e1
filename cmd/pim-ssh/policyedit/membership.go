package policyedit

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Membership is a change to a user's groups and SSO identities.
type Membership struct {
	Source      string // what errors call the policy, such as the name of its file
	User        statement.Person
	Join, Leave []string // names of groups
	Subjects    []string // each as ISSUER=SUBJECT
}

// Apply makes the change to doc in the editor.
func (m Membership) Apply(e *policyfile.Editor, doc *policy.Document) error {
	return cmp.Or(m.changeGroups(e, doc), m.setSubjects(e, doc))
}

func (m Membership) setSubjects(e *policyfile.Editor, doc *policy.Document) error {
	for _, argument := range m.Subjects {
		name, subject, _ := strings.Cut(argument, "=")
		issuer := statement.IssuerName(name)
		known := cli.Names(doc.Issuers)
		switch {
		case subject == "" || statement.CheckText(subject, policy.MaxClaim) != nil:
			return cli.Usage("ask the directory's administrator for the user's ID", "invalid --subject %.60q: must "+
				"be ISSUER=SUBJECT or ISSUER=%s",
				argument, policyfile.NoSubject)
		case !slices.Contains(known, name):
			return cli.Missing("pim-ssh policy show", "%s has no identity provider %.40q%s", m.Source, name, cli.DidYouMean(name, known))
		}
		e.SetSubject(m.User, issuer, subject)
	}
	return nil
}

func (m Membership) changeGroups(e *policyfile.Editor, doc *policy.Document) error {
	for _, name := range slices.Concat(m.Join, m.Leave) {
		group := policy.GroupName(name)
		members, known := doc.Groups[group]
		similar := cli.DidYouMean(name, GroupNames(doc))
		switch member := slices.Contains(members, m.User); {
		case strings.Contains(name, ":"):
			return cli.Usage("change the membership at the identity provider; the policy does not need to change", "%s is an SSO group", name)
		case !known && (similar != "" || slices.Contains(m.Leave, name)):
			return cli.Missing("pim-ssh policy edit, to see or create groups", "%s has no group %s%s", m.Source, name, similar)
		case slices.Contains(m.Leave, name) && !member:
			return cli.Missing("pim-ssh user list", "%s is not in group %s", m.User, name)
		case slices.Contains(m.Leave, name):
			e.Leave(m.User, group)
		case !member:
			e.Join(m.User, group)
		}
	}
	return nil
}

// ParseUser parses the name of a user whom the policy can list.
func ParseUser(name string) (statement.Person, error) {
	if cli.TypedUser(name).FromDirectory() {
		return "", cli.Usage("change their groups at the identity provider, or use a name without @",
			"a name with @ belongs to an SSO user, and SSO users are not listed in the policy")
	}
	user, err := statement.ParsePerson(name)
	if err != nil {
		return "", cli.Usage("a simpler name, and give the user's login with --account", "%v", err)
	}
	return user, nil
}

// UserNames returns the sorted names of the users that a policy lists.
func UserNames(doc *policy.Document) []string {
	return cli.Names(doc.People)
}

// GroupNames returns the sorted names of a policy's groups.
func GroupNames(doc *policy.Document) []string {
	return cli.Names(doc.Groups)
}
