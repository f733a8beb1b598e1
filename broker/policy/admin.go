package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// An admin role gives no access to hosts. It makes its holder an operator or an auditor while the grant lasts.
//
// Only brokers can tell whether such a grant was active when a message was sent, because they see the message arrive.
// The time inside the message proves nothing, since the signer chooses it.
//
// So there are two ways to check an admin's rights. Brokers, and replays of the audit log, pass the user's active
// grants to Document.Holding, and call Document.Is on the result. Code that verifies a message later calls
// Document.MayBe, which checks only that the signer is eligible.

// adminRolesVersion is the format version that added admin roles.
const adminRolesVersion = 6

// Is reports whether the user is an operator or an auditor now, either permanently or through an active grant that the
// caller has declared with Document.Holding.
func (d *Document) Is(admin statement.Admin, person statement.Person) bool {
	hasOpenWindow := d.holder == person && slices.Contains(d.held, admin)
	return d.isPermanent(admin, person) || (hasOpenWindow && d.MayBe(admin, person))
}

// isPermanent reports whether the policy lists the user under operators or auditors.
func (d *Document) isPermanent(admin statement.Admin, person statement.Person) bool {
	if d.hasRightsByName(person) && slices.Contains(d.permanent(admin), person) {
		return true
	}
	return admin == statement.Auditor && d.includes(d.AuditorGroups, person)
}

// MayBe reports whether the user holds an admin duty (operator or auditor) permanently, or is eligible for a role that
// gives it.
func (d *Document) MayBe(admin statement.Admin, person statement.Person) bool {
	_, eligible := d.AdminRoleFor(person, admin)
	return eligible || d.isPermanent(admin, person)
}

// Holding returns a view of the document in which the user has active grants for the given admin duties.
func (d *Document) Holding(person statement.Person, admins ...statement.Admin) *Document {
	if len(admins) == 0 {
		return d
	}
	view := *d
	view.holder = person
	view.held = admins
	return &view
}

// AssumingWindows returns a view of the document in which the user has an active grant for every admin role that they
// are eligible for. In that view, Document.Is and Document.MayBe give the same result for the user.
func (d *Document) AssumingWindows(person statement.Person) *Document {
	return d.Holding(person, statement.Operator, statement.Auditor)
}

// Holding returns a copy of the chain in which the user has active grants for the given admin duties; see
// Document.Holding. To apply an SSO login as well, write c.As(login).Holding(...). In the other order, As would discard
// the duties.
func (c Chain) Holding(person statement.Person, admins ...statement.Admin) Chain {
	if len(admins) > 0 {
		c.view = c.Current().Holding(person, admins...)
	}
	return c
}

// AdminRoleFor returns a role that the user is eligible for and that gives one of the given admin duties. It prefers
// duties earlier in the list, and then non-emergency roles. The chosen role is written to the audit log, so a change to
// this order would change the logged events.
func (d *Document) AdminRoleFor(person statement.Person, admins ...statement.Admin) (statement.RoleName, bool) {
	for _, admin := range admins {
		for _, name := range d.rolesMaking(admin) {
			if d.Eligible(person, name) {
				return name, true
			}
		}
	}
	return "", false
}

// rolesMaking returns the roles that give an admin duty, sorted by name, with emergency roles last.
func (d *Document) rolesMaking(admin statement.Admin) []statement.RoleName {
	if d.owners == nil {
		return d.findAdminRoles()[admin]
	}
	return d.adminRoles[admin]
}

func (d *Document) findAdminRoles() map[statement.Admin][]statement.RoleName {
	found := map[statement.Admin][]statement.RoleName{}
	names := slices.Sorted(maps.Keys(d.Roles))
	for _, emergency := range []bool{false, true} {
		for _, name := range names {
			if role := d.Roles[name]; role.Admin != "" && role.Emergency == emergency {
				found[role.Admin] = append(found[role.Admin], name)
			}
		}
	}
	return found
}

// Admins returns the listed users who have an admin duty permanently or are eligible for it, sorted.
func (d *Document) Admins(admin statement.Admin) []statement.Person {
	people := slices.Clone(d.permanent(admin))
	for _, name := range d.rolesMaking(admin) {
		people = append(people, d.Members(d.Roles[name].AskerNames())...)
	}
	slices.Sort(people)
	return slices.Compact(people)
}

func (d *Document) permanent(admin statement.Admin) []statement.Person {
	switch admin {
	case statement.Operator:
		return d.Operators
	case statement.Auditor:
		return d.Auditors
	}
	return nil
}

// checkAdmins checks the list of permanent operators or auditors. The list may be empty if a role gives that duty.
func (c *checker) checkAdmins(path []string, admin statement.Admin) {
	if len(c.doc.rolesMaking(admin)) > 0 {
		c.checkKnown(path, c.doc.permanent(admin))
	} else {
		c.checkRequiredUsers(path, c.doc.permanent(admin))
	}
}

func (c *checker) checkAdminRole(path []string, role Role) {
	if role.Admin == "" {
		return
	}
	if _, err := statement.ParseAdmin(string(role.Admin)); err != nil {
		c.report(path, "%v", err)
	}

	forHosts := map[string]bool{
		"hosts":          role.Hosts.Describe() != "",
		"accounts":       len(role.Accounts) > 0,
		"own_account":    role.OwnAccount != OwnAccountNone,
		"sudo":           len(role.Sudo) > 0,
		"groups":         len(role.Groups) > 0,
		"permit":         len(role.Permit) > 0,
		"by_label":       role.ByLabel,
		"record":         role.Record != RecordNone,
		"offline":        role.Offline != Offline{},
		"on_finding":     role.OnFinding != OnFindingContinue,
		"expect_changes": role.ExpectChanges,
	}
	for _, key := range slices.Sorted(maps.Keys(forHosts)) {
		if forHosts[key] {
			c.report(beside(path, key), "does not apply, because an admin role gives nothing on hosts: move it to a separate role")
		}
	}

	c.checkAdminEligibility(beside(path, "eligible"), role.Admin, role.Eligible, role.Dated)
	c.checkAdminEligibility(beside(path, "active"), role.Admin, nil, role.Active)
}

// checkAdminEligibility validates who is eligible for an admin role. Such eligibility cannot be limited to certain
// hosts.
//
// Eligibility for an operator role also cannot have dates, or be given to SSO groups or workload identities. Hosts and
// clients could not enforce those: when they verify an operator's message, they know neither when it was signed nor the
// signer's SSO groups.
func (c *checker) checkAdminEligibility(path []string, admin statement.Admin, names []Name, limited []Eligibility) {
	for _, e := range limited {
		names = append(slices.Clip(names), e.Who)
		itemPath := below(path, e.String())
		switch {
		case e.Hosts != nil:
			c.report(itemPath, "cannot be limited to hosts, because an admin role applies to the whole deployment")
		case admin == statement.Operator && (e.From != 0 || e.Until != 0):
			c.report(itemPath, "cannot have dates, because hosts cannot tell when an operator signed a message: write just "+
				"the name, and remove it in a later revision")
		}
	}

	for _, name := range names {
		if admin == statement.Operator && c.doc.IssuerOf(name) != "" {
			c.report(below(path, string(name)), "cannot be an operator, because operators sign with a key that the "+
				"policy lists: name listed users, or a group of them")
		}
	}
}

// OperatorKey reports whether the key belongs to an operator, or to a user who is eligible to be one.
func (d *Document) OperatorKey(key statement.Key) bool {
	return slices.ContainsFunc(d.Admins(statement.Operator), func(p statement.Person) bool { return d.ListsKey(p, key) })
}

// AcceptsOperator reports whether a signature is an operator's, and shows the MFA that operators need.
func (d *Document) AcceptsOperator(s statement.Signer) bool {
	return d.OperatorKey(s.Key) && d.OperatorSecondFactor.ShownBy(s)
}
