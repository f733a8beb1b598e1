package lint

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// adminFactors warns if the MFA that stewards or operators must use is weaker than the MFA that some role requires. It
// also warns if they must use a security key, but some of them have none.
func (l *linter) adminFactors() {
	stewards := l.doc.Stewards
	stewardsAt := []string{"stewards", "second_factor"}
	operatorsAt := []string{"operator_second_factor"}
	role, strongest := strictestRole(l.doc)
	enough := policy.SecurityKeyTouch
	if strongest.StrongerThan(enough) {
		enough = strongest
	}

	if strongest.StrongerThan(stewards.SecondFactor) {
		l.warn(stewardsAt, "is weaker than role %s, which requires %s: stewards can give anyone that role; set it to %s",
			role, describeFactor(strongest), enough)
	}
	if strongest.StrongerThan(l.doc.OperatorSecondFactor) {
		l.warn(operatorsAt, "is weaker than role %s, which requires %s: operators can replace hosts and reset TOTP; set it to %s",
			role, describeFactor(strongest), enough)
	}

	if stewards.SecondFactor != policy.NoFactor {
		l.withoutSecurityKey(stewardsAt, namesOf(stewards.People), "sign revisions")
	}
	if l.doc.OperatorSecondFactor != policy.NoFactor {
		l.withoutSecurityKey(operatorsAt, namesOf(l.doc.Admins(statement.Operator)), "enrol hosts")
	}
}

// strictestRole returns the strongest MFA that any requester or approver needs, and the first role that requires it.
func strictestRole(doc *policy.Document) (strictest statement.RoleName, strongest policy.FactorKind) {
	for _, name := range lists.SortedKeys(doc.Roles) {
		role := doc.Roles[name]
		factors := []policy.FactorKind{role.Factors.Ask, role.Factors.Approve}
		if role.NeedsTouch() && len(doc.Members(role.RequesterNames())) > 0 { // a CI job needs no touch
			factors = append(factors, policy.SecurityKeyTouch)
		}
		for _, factor := range factors {
			if factor.StrongerThan(strongest) {
				strictest = name
				strongest = factor
			}
		}
	}
	return strictest, strongest
}

func describeFactor(factor policy.FactorKind) string {
	return map[policy.FactorKind]string{policy.TOTP: "a TOTP code", policy.SignInFactor: "SSO with MFA",
		policy.SecurityKeyTouch: "a security key", policy.SecurityKey: "a security key with touch and verification"}[factor]
}

func namesOf(people []statement.Person) []policy.Name {
	names := make([]policy.Name, len(people))
	for i, person := range people {
		names[i] = policy.Name(person)
	}
	return names
}
