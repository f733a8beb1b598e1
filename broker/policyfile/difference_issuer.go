package policyfile

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// widening is appended to a change that gives more access than before, typically by trusting an identity provider
// further.
const widening = " (widens access)"

// addMarked adds a line, and marks it as widening access if widens is true.
func (c *changes) addMarked(widens bool, format string, args ...any) {
	c.add("%s%s", fmt.Sprintf(format, args...), when(widens, widening))
}

// issuers reports changes to identity providers, workload identities and the directory groups that are auditors.
func (c *changes) issuers() {
	if c.old.HasSSO() && c.old.V < policy.SSOVersion && c.new.V >= policy.SSOVersion {
		c.addMarked(true, "the SSO rules of release 0.4.0 apply: any display name can log in, and users who may be one "+
			"human cannot approve or review each other, which ends any grant that needed such an approval")
	}

	for _, name := range lists.KeysOfBoth(c.old.Issuers, c.new.Issuers) {
		c.issuer(name)
	}
	for _, name := range lists.KeysOfBoth(c.old.Machines, c.new.Machines) {
		c.machine(name)
	}

	removed, added := removedAndAdded(c.old.AuditorGroups, c.new.AuditorGroups)
	for _, group := range added {
		c.addMarked(true, "every member of %s becomes an auditor", group)
	}
	for _, group := range removed {
		c.addLoss("members of %s are no longer auditors", group)
	}
}

// tokenChange reports changes to the token settings of one identity provider or workload identity. If the provider or
// workload is new, the line that announces it already says "(widens access)", so the lines about its settings do not.
type tokenChange struct {
	*changes
	what  string // the subject of each line, such as "identity provider corp"
	isNew bool
}

func (c tokenChange) addChange(widens bool, format string, args ...any) {
	c.addMarked(widens && !c.isNew, "%s %s", c.what, fmt.Sprintf(format, args...))
}

// value reports a change to one token setting. The "format" argument is the message for a new value, and "gone" is the
// message for a removed setting.
//
// Any new value may let different users in, so it counts as widening access.
func (c tokenChange) value(format, gone, before, after string) {
	switch {
	case before == after:
	case after == "":
		c.addChange(false, "%s%s", gone, was(quoteText(before)))
	default:
		c.addChange(true, "%s%s", fmt.Sprintf(format, quoteText(after)), was(quoteText(before)))
	}
}

func (c *changes) issuer(name statement.IssuerName) {
	before, known := c.old.Issuers[name]
	after, stays := c.new.Issuers[name]
	if !stays {
		c.add("identity provider %s is removed, and its tokens are no longer accepted", name)
		return
	}
	if !known {
		c.addMarked(true, "identity provider %s is new: its tokens are accepted for %sworkload identities", name, when(after.Client != "", "users and "))
	}

	t := tokenChange{c, "identity provider " + string(name), !known}
	t.value("has the url %s", "has no url", before.URL, after.URL)
	t.value("publishes its keys at %s", "no longer has its keys fetched", before.KeysURL, after.KeysURL)
	t.keys(before.Keys, after.Keys)
	if before.CA != after.CA {
		t.addChange(true, "has its TLS certificate verified against %s%s", describeCA(after.CA), when(known, was(describeCA(before.CA))))
	}
	t.value("logs users in with the client %s", "no longer logs users in", before.Client, after.Client)
	if before.ClientSecret != after.ClientSecret { // omit the secret: changes are also sent to chat and mail
		t.addChange(false, "has %s client_secret", cmp.Or(when(after.ClientSecret != "", "a new"), "no"))
	}

	t.people(before, after)
	t.claims(before.Claims, after.Claims)
	t.secondFactor(before.SecondFactor, after.SecondFactor)
	if before.SinceIssued != after.SinceIssued {
		t.addChange(after.SinceIssued, "takes the login time from %s%s", sinceClaim(after), when(known, was(sinceClaim(before))))
	}
	t.lasts("an SSO login", before.Lasts, after.Lasts)
}

func (c tokenChange) keys(before, after []idtoken.Key) {
	for _, key := range after {
		if !slices.Contains(before, key) {
			c.addChange(true, "signs tokens with the key %s", describeWebKey(key))
		}
	}
	for _, key := range before {
		if !slices.Contains(after, key) {
			c.addChange(false, "no longer lists the key %s", describeWebKey(key))
		}
	}
}

// people reports changes to the claims and scopes that identify users.
func (c tokenChange) people(before, after policy.Issuer) {
	c.value("identifies users by the claim %s", "has no claim for subjects", before.Subject, after.Subject)
	c.value("takes user names from the claim %s", "has no claim for names", before.Name, after.Name)
	c.value("takes users' accounts from the claim %s", "no longer gives users an account", before.Account, after.Account)
	c.value("takes users' groups from the claim %s", "no longer provides users' groups", before.Groups, after.Groups)
	c.value("has the domain %s stripped from names and accounts", "has no domain stripped from names and accounts", before.Domain,
		after.Domain)
	removed, added := removedAndAdded(before.Scopes, after.Scopes)
	for _, scope := range added {
		c.addChange(false, "is asked for the scope %q", scope)
	}
	for _, scope := range removed {
		c.addChange(false, "is no longer asked for the scope %q", scope)
	}
}

func (c tokenChange) claims(before, after map[string]string) {
	for _, claim := range lists.KeysOfBoth(before, after) {
		old, had := before[claim]
		switch value, has := after[claim]; {
		case !has:
			c.addChange(true, "accepts tokens with any %s%s", claim, was(quoteText(old)))
		case !had || old != value:
			c.addChange(had, "accepts only tokens whose %s is %q%s", claim, value, was(quoteText(old)))
		}
	}
}

func (c tokenChange) secondFactor(before, after map[string][]string) {
	for _, claim := range lists.KeysOfBoth(before, after) {
		removed, added := removedAndAdded(before[claim], after[claim])
		for _, value := range added {
			c.addChange(true, "indicates MFA with %s %q", claim, value)
		}
		for _, value := range removed {
			c.addChange(false, "no longer indicates MFA with %s %q", claim, value)
		}
	}
}

func (c tokenChange) lasts(what string, before, after statement.Seconds) {
	if before != after {
		c.addChange(after > before, "gives access for %s after %s%s", cmp.Or(duration(after), "no time"), what, was(duration(before)))
	}
}

func (c *changes) machine(name statement.Person) {
	before, known := c.old.Machines[name]
	after, stays := c.new.Machines[name]
	if !stays {
		c.addLoss("workload identity %s is removed", name)
		return
	}
	if !known {
		c.addMarked(true, "workload identity %s is new", name)
	}
	t := tokenChange{c, "workload identity " + string(name), !known}
	if before.Issuer != after.Issuer {
		t.addChange(true, "uses tokens from %s%s", after.Issuer, was(string(before.Issuer)))
	}
	t.claims(before.Claims, after.Claims)
	t.lasts("its token was issued", before.Lasts, after.Lasts)
}

// subjects reports changes to a listed user's subject, which is their user ID at an identity provider.
//
// Removing a subject is marked as widening access, just like adding one. The user can still log in with SSO afterwards,
// but under a second name such as bob@corp. One human then counts as two users.
func (c *changes) subjects(person statement.Person) {
	before := c.old.People[person].Subjects
	after := c.new.People[person].Subjects
	_, stays := c.new.People[person]
	for _, issuer := range lists.KeysOfBoth(before, after) {
		old, had := before[issuer]
		_, issuerStays := c.new.Issuers[issuer]
		switch subject, has := after[issuer]; {
		case had == has && old == subject:
		case subject != "":
			c.addMarked(true, "%s is the subject %q at %s%s", person, subject, issuer, was(quoteText(old)))
		case old != "":
			c.addMarked(stays && issuerStays, "%s is no longer the subject %q at %s%s", person, old, issuer,
				when(issuerStays, "; that subject can still log in with SSO and keeps the access of its groups"))
		case has:
			c.add("%s has no account at %s", person, issuer)
		default:
			c.add("the policy no longer says that %s has no account at %s", person, issuer)
		}
	}
}

// trusts reports changes to the role's trusts list, and to what a compromised identity provider could do to the role.
func (c roleChange) trusts() {
	removed, added := removedAndAdded(c.before.Trusts, c.after.Trusts)
	for _, issuer := range added {
		c.addMarked(true, "%s now trusts %s to grant it alone", c.name, issuer)
	}
	for _, issuer := range removed {
		c.add("%s no longer trusts %s to grant it alone", c.name, issuer)
	}

	before := exposure.Of(c.old, 0).Providers(c.name)
	for _, e := range Exposures(c.new, c.name, 0) {
		if old, had := before[e.Issuer]; !had || e.Provider != old {
			widens := (e.Asks && !old.Asks) || (e.Approves && !old.Approves) || (e.Opens && !old.Opens) ||
				(e.ApprovesAll && !old.ApprovesAll) || (e.Reviews && !old.Reviews)
			c.addMarked(widens, "%s: %s", c.name, e.Text)
		}
	}
}

func (c roleChange) signIn() {
	before := c.before.SignIn
	after := c.after.SignIn
	switch {
	case before == after:
	case after == "":
		c.addMarked(true, "%s no longer requires an SSO session at %s", c.name, before)
	default:
		c.addMarked(before != "", "%s requires an SSO session at %s to request and to approve%s", c.name, after, was(string(before)))
	}
}
