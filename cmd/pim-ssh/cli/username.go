package cli

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

func (c *Connection) userNames() []string {
	doc := c.Policy()
	return append(Names(doc.People), Names(doc.Machines)...)
}

// CheckUser returns an error unless the policy lists the user, or one of its identity providers could log in a user
// with this name and these groups.
func (c *Connection) CheckUser(user statement.Person, groups []policy.Name) error {
	name := string(user)
	if _, err := statement.ParseAnyPerson(name); err != nil || (!user.FromDirectory() && !slices.Contains(c.userNames(), name)) {
		return Missing("pim-ssh user list", "no such user in the policy: %s%s", name, c.DidYouMeanUser(name))
	}
	if _, err := (policyfile.SignIn{Groups: groups}).Of(c.Policy(), user); err != nil {
		return Missing("pim-ssh policy show", "%v", err)
	}
	return nil
}

// DidYouMeanUser is DidYouMean for a user name. The policy does not list SSO users, so it also suggests NAME@ISSUER for
// each identity provider.
func (c *Connection) DidYouMeanUser(typed string) string {
	doc := c.Policy()
	known := c.userNames()
	near, _ := text.Nearest(typed, known)
	meant := NonEmpty(near)
	_, suffix := statement.Person(typed).CutIssuer()
	// An SSO user's name ends in @ISSUER, as in bob@corp. If there is a dot after the @, the user typed an email
	// address instead, so that suffix is still missing.
	lacksIssuer := !strings.Contains(typed, "@") || strings.Contains(string(suffix), ".")
	for _, issuer := range lists.SortedKeys(doc.Issuers) {
		if doc.Issuers[issuer].Client != "" && lacksIssuer && !strings.ContainsAny(typed, ":/") {
			meant = append(meant, typed+"@"+string(issuer))
		}
	}
	if meant == nil || slices.Contains(known, typed) {
		return ""
	}
	return ": did you mean " + strings.Join(meant, " or ") + "?"
}

// TypedUser normalises a user name from the command line. An SSO user's name may be typed as pim-ssh shows it
// (zo%c3%ab@corp), or as the directory spells it (Zoë@corp). The result is not validated.
func TypedUser(typed string) statement.Person {
	user := statement.Person(statement.LowerASCII(typed))
	name, issuer := user.CutIssuer()
	if _, err := statement.ParseAnyPerson(string(user)); err == nil || name == "" || issuer == "" {
		return user
	}
	return statement.Person(statement.EscapeName(name, "") + "@" + string(issuer))
}

// SSOName turns an email address, or a name that was copied from a chat message, into NAME@ISSUER. It returns anything
// else unchanged, including an address whose domain belongs to several identity providers.
func SSOName(doc *policy.Document, typed string) string {
	if !strings.Contains(typed, "@") {
		typed = strings.ReplaceAll(typed, "＠", "@") // notifications use a full-width @ to avoid chat mentions
	}
	user, domain, _ := strings.CutLast(typed, "@")
	domain = statement.LowerASCII(domain)
	issuers := lists.Keep(Names(doc.Issuers), func(name string) bool {
		return name == domain || strings.EqualFold(doc.Issuers[statement.IssuerName(name)].Domain, domain)
	})
	if user == "" || domain == "" || len(issuers) != 1 {
		return typed
	}
	return user + "@" + issuers[0]
}

// UserNamed normalises a user name like TypedUser, and also accepts an SSO user's email address (see SSOName).
func (c *Connection) UserNamed(typed string) statement.Person {
	return TypedUser(SSOName(c.Policy(), typed))
}
