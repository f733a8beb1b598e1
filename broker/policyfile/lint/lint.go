// Package lint warns about settings that are valid in a policy but are probably mistakes.
//
// A warning never makes a policy invalid, so stewards may sign a policy that has warnings, although pim-ssh policy
// check --strict fails on them. Package alert uses the risk of a role (RiskOf, GivesRoot) to decide on some alerts.
// This package reads no files, so broker/client can import it without a YAML parser; package policyfile finds the line
// of each warning. Read lint.go first.
package lint

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/statement"
)

// Warnings returns all warnings about a policy: first the result of Risks, and then the settings that would make ssh
// logins fail. The policy must already have passed Document.Check.
func Warnings(doc *policy.Document, now statement.Time) policy.Problems {
	l := &linter{doc: doc, warnings: Risks(doc, now)}
	l.logins()
	return l.warnings
}

// Risks lists the settings that give more access than they appear to or that depend on a single user. Examples are a
// role that bypasses a stricter one, commands that can start a shell, quorums of one, expired eligibility, and trust in
// an identity provider. The document must pass Check.
func Risks(doc *policy.Document, now statement.Time) policy.Problems {
	l := &linter{doc: doc, exposure: exposure.Of(doc, now)}
	l.stewards()
	l.adminFactors()
	l.breakglass()
	l.issuers()

	for _, name := range lists.SortedKeys(doc.Roles) {
		path := []string{"roles", string(name)}
		role := doc.Roles[name]
		l.noApproval(path, role)
		for _, group := range role.Groups {
			if how := policy.RootEquivalent(group); how != "" {
				l.warn(below(path, "groups", string(group)), "is equivalent to root: %s; changes made as root can "+
					"outlive the grant", how)
			}
		}
		if slices.Contains(role.Permit, policy.AgentForwarding) {
			l.warn(below(path, "permit"), "root on a host can use a forwarded ssh-agent to request and approve "+
				"access as the agent's owner")
		}
		l.unrecorded(path, role)
		l.fewApprovers(path, role)
		l.securityKeys(path, role)
		l.signIns(path, name)
		l.passkeys(path, name)
		l.ended(path, role, now)
		l.sudoFrom(below(path, "sudo_from"), role)
		for _, rule := range role.Sudo {
			l.commands(below(path, "sudo", string(rule.As), "commands"), rule)
		}
	}

	l.weakerRoles()
	l.unrecordedRoles()
	l.recipients()
	l.archive()
	l.pools()
	return l.warnings
}

// linter collects the warnings of one document.
type linter struct {
	doc      *policy.Document
	exposure exposure.Analysis
	warnings policy.Problems
}

func (l *linter) warn(path []string, format string, args ...any) {
	l.warnings = append(l.warnings, policy.Problem{Path: path, Msg: fmt.Sprintf(format, args...)})
}

func below(path []string, more ...string) []string { return slices.Concat(path, more) }

func list(people []statement.Person) string { return text.Join(people, ", ") }

// stewards warns if one steward can change the policy alone, or if one lost key prevents every change.
func (l *linter) stewards() {
	stewards := l.doc.Stewards
	switch path := []string{"stewards", "threshold"}; {
	case stewards.Threshold == 1:
		l.warn(path, "is 1: one stolen key can change the whole policy; set it to 2 or more")
	case stewards.Threshold == len(stewards.People):
		l.warn(path, "requires every steward: if one leaves or loses their key, the others cannot change the policy; "+
			"add another steward")
	}
}

// shortDelay is the lowest breakglass.delay that gets no warning. With less, stewards have too little time to notice a
// revision that custodians signed.
const shortDelay statement.Seconds = 15 * 60

// breakglass warns if break-glass access is missing where it is needed, depends on a single key, or has a short delay.
func (l *linter) breakglass() {
	b := l.doc.Breakglass
	path := []string{"breakglass"}
	switch {
	case b == nil && l.doc.Console == policy.ConsoleRefuses:
		l.warn(path, "is missing, and console refuses root: if brokers or agents fail or the policy expires, nobody "+
			"can become root on an enforcing host; add custodians")
		return
	case b == nil:
		// A missing breakglass section gets no warning by itself. Policies from release 0.1.0 have no such section, and
		// a new warning would make `policy check --strict` fail in existing scripts.
		return
	case b.IsOneKey():
		l.warn(below(path, "needed"), "is 1: whoever steals that key can open every host, and without it break-glass is "+
			"unusable; list three custodians and require two")
	case b.Needed == len(b.Custodians):
		l.warn(below(path, "needed"), "requires every custodian: one lost key would make break-glass unusable; add "+
			"another custodian")
	}
	if b.Delay < shortDelay {
		l.warn(below(path, "delay"), "is short: custodians can replace the stewards before the stewards notice; set it to 15m or more")
	}
}

// noApproval warns of roles that can be obtained with only the requester's signature.
func (l *linter) noApproval(path []string, role policy.Role) {
	switch {
	case role.PlainKey && role.Emergency:
		l.warn(below(path, "plain_key"), "lets anyone who has a copy of an eligible user's key file obtain this "+
			"emergency role")
	case role.PlainKey && len(role.RequesterNames()) > 0: // plain_key does not affect preapproved users
		l.warn(below(path, "plain_key"), "lets anyone who has a copy of an eligible user's key file obtain this "+
			"role, without approval or a security key")
	}
	for _, e := range role.Active {
		if e.Who == policy.BackupJob && role.Admin == statement.Auditor {
			continue // the backup job can only read
		}
		l.warn(below(path, "active", e.String()), "requires neither approval nor MFA, so pim-ssh audit standing "+
			"lists it as standing access")
	}
}

// fewApprovers warns of quorums that cannot be met while one particular approver is away.
func (l *linter) fewApprovers(path []string, role policy.Role) {
	if len(role.Fallback) > 0 {
		return
	}
	parts := role.ReviewQuorum()
	for _, part := range parts {
		one := below(path, "approvals")
		if len(parts) > 1 {
			one = below(one, part.String())
		}
		people := l.doc.FindMembers(part.From, part.Count+1, func(statement.Person) bool { return true })
		switch {
		case len(policy.DirectoryGroups(part.From)) > 0: // the size of a directory group is unknown
		case len(people) == 1:
			l.warn(below(one, "from"), "is only %s, so requests cannot be approved while %s is away: add a second "+
				"approver or a fallback", people[0],
				people[0])
		case len(people) <= part.Count:
			l.warn(below(one, "from"), "requires every one of %s: add more approvers or a fallback", list(people))
		}
	}
}

// securityKeys warns of users who need a security key to request or approve the role, but have none.
func (l *linter) securityKeys(path []string, role policy.Role) {
	if role.Factors.Ask == policy.SecurityKey || role.NeedsTouch() {
		l.withoutSecurityKey(below(path, "eligible"), role.RequesterNames(), "request it")
	}
	if role.Factors.Approve == policy.SecurityKey {
		l.withoutSecurityKey(below(path, "approvals"), role.ApproverNames(), "approve it")
	}
}

// mostNames is the maximum number of users that one warning names.
const mostNames = 3

func (l *linter) withoutSecurityKey(path []string, names []policy.Name, what string) {
	people := l.doc.FindMembers(names, mostNames+1, func(person statement.Person) bool {
		return !l.doc.HasSecurityKey(person)
	})
	switch {
	case len(people) > mostNames:
		l.warn(path, "requires a security key, but %s and others have none, so they cannot %s", list(people[:mostNames]), what)
	case len(people) > 0:
		l.warn(path, "requires a security key, so %s cannot %s until the policy lists one for them", list(people), what)
	}
}

// ended warns of eligibility entries that have no effect. Either the entry has expired, or its user or group is
// permanently eligible anyway.
func (l *linter) ended(path []string, role policy.Role, now statement.Time) {
	over := 0
	for i, e := range append(slices.Clone(role.Dated), role.Active...) {
		one := below(path, "eligible", e.String())
		if i >= len(role.Dated) {
			one[len(path)] = "active"
		}
		if e.Until != 0 && e.Until <= now {
			over++
			l.warn(one, "has expired: remove it")
		} else if i < len(role.Dated) && slices.Contains(role.Eligible, e.Who) {
			l.warn(one, "has no effect, because %s is already eligible", e.Who)
		}
	}

	if over > 0 && len(role.Eligible) == 0 && over == len(role.Dated)+len(role.Active) {
		l.warn(below(path, "eligible"), "has expired for every user, so nobody can request this role: add a user, or "+
			"remove the role")
	}
}

// commands warns of sudo commands that give full root access or can run any other command.
func (l *linter) commands(at []string, rule policy.SudoRule) {
	for _, command := range rule.Commands {
		if command == policy.All && rule.As == "root" {
			l.warn(below(at, string(policy.All)), "gives full root access, and changes made as root can outlive the grant")
		}
		if why := givesEverything(string(command)); why != "" {
			l.warn(below(at, string(command)), "allows any command as %s: %s", rule.As, why)
		}
	}
}

// sudoFrom warns if this role's sudo rules work from a shared account (sudo_from) that another role also gives access
// to. A holder of the other role could put commands in that account's .bashrc. They would run at the next login of a
// holder of this role, and could use the sudo rules.
func (l *linter) sudoFrom(path []string, role policy.Role) {
	if role.SudoFrom == "" {
		return
	}
	for _, name := range l.doc.RolesGiving(role.SudoFrom, role.Hosts) {
		if l.doc.Roles[name].SudoFrom != role.SudoFrom {
			l.warn(path, "%s also grants %s, so its users can gain this role's sudo rules by changing the account's "+
				"files, such as .bashrc", name, role.SudoFrom)
			return
		}
	}
}
