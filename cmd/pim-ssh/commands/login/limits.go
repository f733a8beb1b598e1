package login

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/sso"
)

// This file warns when a valid ID token gives the user less access than they would expect, for example because it lacks
// their groups. Both `pim-ssh login` and `pim-ssh login --check` use it.

// warnOfLimits prints what a new SSO session cannot do.
func warnOfLimits(c *cli.Connection, s *policy.SignIn, compact string) {
	token, _ := idtoken.Parse(compact) // the caller has verified the token
	r := report{Issuer: s.Issuer, SignIn: s}
	r.checkGroups(c.Policy().Issuers[s.Issuer], token.Claims)
	r.checkLimits(c.Policy(), token.Claims, c.Clock())
	for _, one := range slices.Concat(r.Problems, r.Warnings) {
		c.Term.Warn("%s; an administrator can fix that: %s", one.Text, one.Fix)
	}
}

const groupListFix = "configure the identity provider to send the groups as a JSON list of names"

// checkGroups adds any problem with the token's groups claim to r. It returns true if the policy uses groups and there
// is no problem.
func (r *report) checkGroups(entry policy.Issuer, token idtoken.Claims) bool {
	one := token.Text(entry.Groups)
	all := token.Texts(entry.Groups)
	switch {
	case entry.Groups == "":
	case claims.GroupsLeftOut(entry, token):
		r.problem("groups", groupsFix, "you are in too many groups, so the identity provider omitted the %s claim", entry.Groups)
	// The claim seems to have several groups in one string, such as "dba,ops". A value with "=" is probably a single
	// LDAP name, such as "cn=dba,ou=groups", so it gets no warning.
	case strings.ContainsAny(one, ",[") && !strings.Contains(one, "="):
		r.warning("groups", groupListFix, "several groups in one string are not supported, so %q counts as one group", sso.Excerpt(one))
	case len(all) > 0 && slices.Max(all) == "" && len(token.Keys(entry.Groups)) == 0:
		r.warning("groups", groupListFix, "the %s claim is empty, or has a shape that is not supported", entry.Groups)
	default:
		return true
	}
	return false
}

const accountFix = "set the claim to a login name that belongs to neither the system nor a role"

// checkLimits warns about missing or unsuitable claims that limit what the user can do. It assumes that the token has
// just been issued.
func (r *report) checkLimits(doc *policy.Document, token idtoken.Claims, now statement.Time) {
	entry := doc.Issuers[r.Issuer]
	s := r.SignIn
	if s.Person.FromDirectory() && token.Text(entry.Name) == "" {
		r.warning("name", claimFix, "the token has no %s claim, so approvers see you as %s", entry.Name, s.Person)
	}

	var needAccount, neverFresh []statement.RoleName
	for _, name := range lists.SortedKeys(doc.Roles) {
		role := doc.Roles[name]
		if doc.As(s).Eligible(s.Person, name) && (role.RaisesOwnAccount() || role.OwnAccount != policy.OwnAccountNone) {
			needAccount = append(needAccount, name)
		}
	}
	if s.Account == "" && len(needAccount) > 0 {
		r.warning("account", accountFix,
			"the token's %s claim is %q, so you cannot use the roles that need your own account: %s",
			entry.Account, sso.Excerpt(token.Text(entry.Account)), cli.List(needAccount))
	}

	for _, name := range rolesNeedingMFA(doc.As(s), s) {
		if fresh := doc.Roles[name].Factors.Fresh; entry.SinceIssued && fresh > 0 && now.Sub(s.At) >= fresh {
			neverFresh = append(neverFresh, name)
		}
	}
	if len(neverFresh) > 0 {
		r.warning("since", "configure the identity provider to send auth_time, or raise fresh in the policy",
			"the identity provider dates its tokens %s back, so no login is recent enough for %s",
			cli.RoughDuration(now.Sub(s.At)), cli.List(neverFresh))
	}
}
