package policyfile

import "pim-ssh/broker/policy"

// adminFactor reads the MFA that stewards or operators need.
func (r *reader) adminFactor(n *node, what string) policy.FactorKind {
	return factorNamed(r.oneOf(n, what, "none", policy.SecurityKey, policy.SecurityKeyTouch))
}

func (c *changes) adminFactor(who string, before, after policy.FactorKind) {
	describe := map[policy.FactorKind]string{policy.NoFactor: "any of their keys",
		policy.SecurityKeyTouch: "a security key", policy.SecurityKey: "a security key and its PIN"}
	switch {
	case before == after:
	case after.StrongerThan(before):
		c.add("%s must sign with %s%s", who, describe[after], was(when(before != policy.NoFactor, describe[before])))
	default:
		c.add("%s can sign with %s, and no longer need %s", who, describe[after],
			map[bool]string{true: "a security key", false: "its PIN"}[after == policy.NoFactor])
	}
}
