package policyfile

import (
	"fmt"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
)

// roleChange holds one role as it is in two revisions. For a new role, the "before" field is the zero Role.
type roleChange struct {
	*changes
	name          statement.RoleName
	before, after policy.Role
	isNew         bool
}

// role reports the changes to one role. It returns "adds", "removes" or "affects", for use in the summary of all
// changes.
func (c *changes) role(name statement.RoleName) (verb string) {
	before, known := c.old.Roles[name]
	after, stays := c.new.Roles[name]
	if !stays {
		c.add("role %s is removed", name)
		c.eligibility(name)
		return "removes"
	}

	var omitted map[string]bool
	if !known && c.short {
		c.add("role %s is new, for at most %s%s", name, duration(after.Longest), when(after.Admin == "", " on "+after.Hosts.Describe()))
		omitted = map[string]bool{"longest": true, "hosts": true, "default": after.Default == min(defaultWindow, after.Longest),
			"pending": after.Pending == defaultPending, "offline": after.Offline == defaultOffline}
	} else if !known {
		c.add("role %s is new", name)
	}

	c.eligibility(name)
	change := roleChange{c, name, before, after, !known}
	for _, f := range c.fields {
		if f.diff == nil || omitted[f.key] {
			continue
		}
		start := len(c.lines)
		f.diff(change)
		if c.needsRank(start) && change.reducesOversight(f.key) {
			c.rankFrom(start, lessOversight)
		}
	}

	if known {
		return "affects"
	}
	return "adds"
}

// value reports a change to one role setting, which describe() turns into text. The "format" argument is the message
// for a new value, and "gone" is the message for a removed setting.
func (c roleChange) value(format, gone string, describe func(policy.Role) string) {
	c.texts(format, gone, describe(c.before), describe(c.after))
}

func (c roleChange) texts(format, gone, before, after string) {
	switch {
	case before == after:
	case after == "":
		c.add("%s %s%s", c.name, gone, was(before))
	default:
		c.add("%s %s%s", c.name, fmt.Sprintf(format, after), was(before))
	}
}

// diffValue returns a roleField.diff function for a field that is described by a single string.
func diffValue(format, gone string, describe func(policy.Role) string) func(roleChange) {
	return func(c roleChange) { c.value(format, gone, describe) }
}

func (c roleChange) accounts() {
	removed, added := removedAndAdded(c.before.Accounts, c.after.Accounts)
	for _, account := range added {
		c.addAccess(policy.Role{Accounts: []statement.Account{account}}, "%s now logs in as %s%s", c.name, account, loginNote(account))
	}
	for _, account := range removed {
		c.add("%s no longer logs in as %s", c.name, account)
	}
}

// loginNote returns a warning if ssh refuses the account's name, so that every steward sees it before signing.
func loginNote(account statement.Account) string {
	return when(lint.RefusedBySSH(account), " (ssh refuses this name on its command line: see pim-ssh policy check)")
}

func (c roleChange) sudo() {
	old := commands(c.before.Sudo)
	new := commands(c.after.Sudo)
	for _, account := range lists.KeysOfBoth(old, new) {
		removed, added := removedAndAdded(old[account], new[account])
		for _, command := range added {
			rule := policy.SudoRule{As: account, Commands: []policy.Command{command}}
			c.addAccess(policy.Role{Sudo: []policy.SudoRule{rule}}, "%s now runs as %s: %s", c.name, account, command)
		}
		for _, command := range removed {
			c.addLoss("%s no longer runs as %s: %s", c.name, account, command)
		}
	}
}

func commands(rules []policy.SudoRule) map[statement.Account][]policy.Command {
	by := map[statement.Account][]policy.Command{}
	for _, rule := range rules {
		by[rule.As] = append(by[rule.As], rule.Commands...)
	}
	return by
}

func (c roleChange) sudoFrom() {
	if c.before.SudoFrom != c.after.SudoFrom {
		c.add("%s now runs sudo from %s", c.name, sudoCaller(c.after))
	}
}

// sudoCaller says from which account the role's sudo rules work.
func sudoCaller(role policy.Role) string {
	if role.SudoFrom == "" {
		return "the user's own account"
	}
	return "the account " + string(role.SudoFrom)
}

// eligible reports a change to the role's list of eligible users and groups. It reports nothing for a new role, or if
// losses are left out, because changes.eligibility already names everyone who can now request it.
func (c roleChange) eligible() {
	if !c.isNew && !c.omitsLosses {
		c.value("can be requested by %s", "cannot be requested by anyone", describeEligible)
	}
}

func (c roleChange) unixGroups() {
	removed, added := removedAndAdded(c.before.Groups, c.after.Groups)
	for _, group := range added {
		c.addAccess(policy.Role{Groups: []policy.UnixGroup{group}}, "%s now adds the user to the group %s%s", c.name, group,
			when(policy.RootEquivalent(group) != "", ", which is equivalent to root"))
	}
	for _, group := range removed {
		c.addLoss("%s no longer adds the user to the group %s", c.name, group)
	}
}

func (c roleChange) secondFactor() {
	c.value("requires requesters to use %s", "does not require MFA from requesters", func(r policy.Role) string { return describeFactor(r.Factors.Ask) })
	c.value("requires approvers to use %s", "does not require MFA from approvers", func(r policy.Role) string { return describeFactor(r.Factors.Approve) })
	c.value("accepts the same TOTP code for %s", "requires a new TOTP code every time", func(r policy.Role) string {
		return when(usesFactor(r, policy.TOTP) || !usesFactor(r, policy.SignInFactor), duration(r.Factors.Fresh))
	})
	c.value("accepts an SSO login as MFA for %s", "no longer requires a recent SSO login", func(r policy.Role) string {
		return when(usesFactor(r, policy.SignInFactor), duration(r.Factors.Fresh))
	})
}

func usesFactor(r policy.Role, kind policy.FactorKind) bool {
	return r.Factors.Ask == kind || r.Factors.Approve == kind
}

func describeFactor(kind policy.FactorKind) string {
	switch kind {
	case policy.NoFactor:
		return ""
	case policy.SecurityKey:
		return "a security key with touch and verification"
	case policy.TOTP:
		return "a TOTP code"
	case policy.SignInFactor:
		return "SSO with MFA"
	}
	return string(kind)
}

func (c roleChange) onAlert() {
	for _, rule := range lists.KeysOfBoth(c.before.OnAlert, c.after.OnAlert) {
		before := c.before.OnAlert[rule]
		after := c.after.OnAlert[rule]
		switch {
		case before == after:
		case after == "":
			c.add("%s no longer acts on the alert %s%s", c.name, rule, was(string(before)))
		default:
			c.add("%s acts on the alert %s: %s%s", c.name, rule, after, was(string(before)))
		}
	}
}

func describeOffline(r policy.Role) string {
	switch o := r.Offline; {
	case o == policy.Offline{}:
		return ""
	case o == policy.Offline{Mode: policy.OfflineStrict}:
		return "no sessions"
	case o == policy.Offline{Mode: policy.OfflineWindow}:
		return "sessions until the grant expires"
	case o.Mode == policy.OfflineGrace:
		return "sessions for " + duration(o.Grace)
	}
	return fmt.Sprintf("%s %s", r.Offline.Mode, duration(r.Offline.Grace))
}

func (c roleChange) openingKeys() {
	if c.after.NeedsNoApproval() {
		defer c.rankRole(len(c.lines), c.name, opensRoot)
	}
	c.texts("is granted without approval for %s", "is no longer granted without approval", describeOpeningKeys(c.old, c.before),
		describeOpeningKeys(c.new, c.after))
}

// describeOpeningKeys says which kinds of key can obtain the role without approval.
func describeOpeningKeys(d *policy.Document, r policy.Role) string {
	switch {
	case !r.NeedsNoApproval():
		return ""
	// The role needs a security key, and workload identities may request it too. Although signedInNames also returns
	// SSO groups, there are none here, because Document.Check forbids them in such a role.
	case r.NeedsTouch() && len(signedInNames(d, r.RequesterNames(), "")) > 0:
		return "a workload identity's token, or a user's security key with a touch"
	case r.NeedsTouch():
		return "a security key with a touch only"
	case !r.PlainKey:
		return "any key after an SSO login with MFA"
	}
	return "any key"
}

func describeFallback(r policy.Role) string {
	var words []string
	for _, f := range r.Fallback {
		words = append(words, "after "+duration(f.After)+" also from "+list(f.From))
	}
	return list(words)
}

// describeQuorum lists the approvals that a request needs.
func describeQuorum(r policy.Role) string {
	a := r.Approvals
	words := when(a.None, "no approval")
	if a.Count != 0 || len(a.From) > 0 {
		words = text.Count(a.Count, "approval") + " from " + list(a.From) + when(a.None, " or none")
	}
	for _, part := range r.And {
		words += " and " + text.Count(part.Count, "approval") + " from " + list(part.From)
	}
	return words + when(r.Emergency && words != "", ", afterwards")
}

func describeHours(r policy.Role) string {
	if r.Hours == nil {
		return ""
	}
	return r.Hours.String()
}

func describeHook(r policy.Role) string {
	if r.Hook == nil {
		return ""
	}
	return fmt.Sprintf("%s, which signs its answers with the key %s", r.Hook.URL, describeKey(r.Hook.Key))
}

func describeReview(r policy.Role) string {
	v := r.Review
	if v == nil {
		return ""
	}
	return fmt.Sprintf("every %s by %s, within %s; the default if nobody answers is %s", duration(v.Every), list(v.By), duration(v.Within), v.Silence())
}
