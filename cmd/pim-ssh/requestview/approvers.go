package requestview

import (
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// NeedsText names the approvals that are missing: "1 of [bob, carol] and 1 of [frank]".
func NeedsText(needs []broker.Need) string {
	parts := make([]string, len(needs))
	for i, need := range needs {
		parts[i] = fmt.Sprintf("%d of [%s]", need.Count, PeopleText([]broker.Need{need}))
	}
	return strings.Join(parts, " and ")
}

// PeopleText lists the users and directory groups that can give the missing approvals.
func PeopleText(needs []broker.Need) string {
	var names []string
	for _, need := range needs {
		names = lists.AppendNew(names, append(text.Strings(need.From), text.Strings(need.Groups)...)...)
	}
	if len(names) == 0 {
		return "the approvers"
	}
	return strings.Join(names, ", ")
}

// FallbackText says who else may approve a pending request, and from when on.
func FallbackText(c *cli.Connection, r client.Request) []string {
	if len(r.Needs) == 0 {
		return nil
	}

	doc := c.Policy()
	now := c.Clock()
	var lines []string
	for _, f := range doc.Roles[r.Role].Fallback {
		from := r.Created.Add(f.After)
		people := othersOf(doc, f.From, r.Person)
		if from > now && from < r.Expires && len(people) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %s can also approve", c.Time(from),
				strings.Join(people, ", ")))
		}
	}
	return lines
}

// othersOf expands user and group names to a list of users, leaving out one given user. SSO groups are appended by
// name.
func othersOf(doc *policy.Document, names []policy.Name, but statement.Person) []string {
	people := lists.Without(doc.Members(names), but)
	return append(text.Strings(people), text.Strings(policy.DirectoryGroups(names))...)
}

// ShortApprovals describes the approvals that a role needs, short enough for a table: "1 of bob,carol + 1 of frank".
func ShortApprovals(doc *policy.Document, name statement.RoleName, asker statement.Person) string {
	role := doc.Roles[name]
	if role.Emergency {
		return "none, reviewed afterwards"
	}
	if role.Approvals.None {
		return "none"
	}
	var parts []string
	for _, part := range role.Quorum() {
		from := othersOf(doc, part.From, asker)
		parts = append(parts, fmt.Sprintf("%d of %s", part.Count, cli.List(from)))
	}
	return strings.Join(parts, " + ")
}

// RequiredApproversText returns sentences that tell a user who would have to approve their request for a role, such as
// "1 approval from bob, carol."
func RequiredApproversText(doc *policy.Document, name statement.RoleName, requester statement.Person, now statement.Time) (lines []string) {
	role := doc.Roles[name]
	switch {
	case role.Emergency:
		return []string{"Nobody. Emergency access starts at once, raises an alert, and is reviewed afterwards."}
	case role.Approvals.None || doc.ActiveEverywhere(requester, name, now):
		return []string{"Nobody. You need no approval for this role."}
	}

	for _, part := range role.Quorum() {
		lines = append(lines, fmt.Sprintf("%s from %s.", text.Count(part.Count, "approval"), strings.Join(othersOf(doc, part.From, requester), ", ")))
	}
	for _, f := range role.Fallback {
		if others := othersOf(doc, f.From, requester); len(others) > 0 {
			lines = append(lines, fmt.Sprintf("After %s, %s can also approve.", DurationWords(f.After), strings.Join(others, ", ")))
		}
	}
	if len(doc.ActiveEligibilityOf(requester, name)) > 0 {
		lines = append(lines, "On some hosts or dates, you need no approval.")
	}
	if role.Hook != nil {
		lines = append(lines, "The role's hook may require more approvals.")
	}
	return lines
}
