package cli

import (
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// DidYouMeanUser is DidYouMean for a user. The policy does not list SSO users, so it offers the name at each provider.
func (c *Connection) DidYouMeanUser(typed string) string {
	doc := c.Policy()
	known := Strings(slices.AppendSeq(slices.Collect(maps.Keys(doc.People)), maps.Keys(doc.Machines)))
	near, _ := text.Nearest(typed, known)
	meant := NonEmpty(near)
	for _, issuer := range slices.Sorted(maps.Keys(doc.Issuers)) {
		if doc.Issuers[issuer].Client != "" && !strings.ContainsAny(typed, "@:/") {
			meant = append(meant, typed+"@"+string(issuer))
		}
	}
	if meant == nil || slices.Contains(known, typed) {
		return ""
	}
	return ": did you mean " + strings.Join(meant, " or ") + "?"
}

// TypedUser returns the user whom a typed name means. An SSO user's name may be typed as pim-ssh shows it, or as the
// directory spells it: zo%c3%ab@corp or Zoë@corp. The result need not be valid.
func TypedUser(typed string) statement.Person {
	user := statement.Person(statement.LowerASCII(typed))
	name, issuer := user.CutIssuer()
	if _, err := statement.ParseAnyPerson(string(user)); err == nil || name == "" || issuer == "" {
		return user
	}
	return statement.Person(statement.EscapeName(name, "") + "@" + string(issuer))
}
