package policy

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// lockoutWarnings names the changes that a later revision could not repair if they contain a mistake.
func lockoutWarnings(before, next *policy.Document) (lines []string) {
	if next.Revision == 1 {
		return nil
	}
	withKnownKey := 0
	for _, steward := range next.Stewards.People {
		if slices.ContainsFunc(next.People[steward].Keys, func(key statement.Key) bool {
			return before.HoldsKey(steward, key) && (key.SecurityKey() || next.Stewards.SecondFactor == policy.NoFactor)
		}) {
			withKnownKey++
		}
	}
	if withKnownKey < next.Stewards.Threshold {
		lines = append(lines, "the stewards can sign the next revision only with a key that this one adds; if that key "+
			"is wrong, they cannot change or renew the policy again. It is safer to add the new key first, and remove "+
			"the old one later")
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(next.Brokers)), func(name statement.BrokerName) bool {
		was, is := before.Brokers[name], next.Brokers[name]
		return was.Address == is.Address && was.Identity == is.Identity
	}) {
		lines = append(lines, "no broker keeps its address and identity key; if the new ones are wrong, hosts and users "+
			"lose contact with the brokers and cannot receive a correction")
	}
	return lines
}

// warnOfWrongAddresses connects to each broker whose address the revision changes.
func (r revision) warnOfWrongAddresses(ctx context.Context, env *cli.Env) {
	for name, before := range r.before.Current().Brokers {
		next, stays := r.doc.Brokers[name]
		if !stays || next.Address == before.Address {
			continue
		}
		if _, err := api.Probe(ctx, env.Dial, next); err != nil {
			env.Term.Warn("warning: broker %s does not answer at %s: %v; check the address before you sign", name, next.Address, err)
		}
	}
}
