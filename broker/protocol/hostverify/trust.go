package hostverify

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Trust holds the policy and keys against which a client or auditor verifies enrolments and grants.
type Trust struct {
	// Chain is the policy history, with those keys of identity providers that the reader has fetched itself.
	Chain policy.Chain
	// LoggedKeys are identity providers' keys as brokers logged them. If a host can be verified only with these keys,
	// Host.Doubt returns an error.
	LoggedKeys []policy.KeySet
	// CurrentPools accepts a pool host only if the newest revision admits it. Set it when about to connect to a host,
	// but not when auditing the past.
	CurrentPools bool
	// OperatorChecked makes Claim.Verify skip checking that the token's signer was an operator, which saves decoding an
	// old policy revision. Set it only if this exact enrolment was verified before. It has no effect unless Verify's
	// isKnown argument is also true.
	OperatorChecked bool
	// LoggedUnder maps the hash of an enrolment or removal to the revision in effect when it was logged. Audits of the
	// past set it, so that a message stays valid after the operator's or pool's key has left the policy.
	LoggedUnder map[statement.Hash]uint64
}

// whenLogged returns the policy history as of the time an enrolment or removal was logged, or the whole history if that
// is unknown.
func (t Trust) whenLogged(p statement.Proof) policy.Chain {
	if revision := t.LoggedUnder[p.Hash()]; revision != 0 {
		return t.Chain.Until(revision)
	}
	return t.Chain
}

// withLoggedKeys returns the policy history up to a revision. The result trusts two sets of identity provider keys:
// those that the caller fetched itself, and those from the brokers' audit log.
func (t Trust) withLoggedKeys(revision uint64) policy.Chain {
	then := t.Chain.Until(revision)
	if len(t.LoggedKeys) == 0 {
		return then
	}
	sets := slices.Clone(t.LoggedKeys)
	for _, issuer := range then.Current().Issuers {
		if issuer.KeysURL != "" {
			sets = append(sets, policy.KeySet{From: issuer.KeySource(), Keys: then.KeysOf(issuer)})
		}
	}
	return then.WithKeys(sets)
}

func (t Trust) newest() uint64 { return t.Chain.Ref().Revision }
