package policyedit

import (
	"context"
	"net"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// lockoutWarnings returns warnings about changes that could lock everyone out, such as replacing all the stewards' keys
// or all the brokers' addresses. No later revision could repair a mistake in such a change. It also warns if the
// revision removes the last auditor.
func lockoutWarnings(before, next *policy.Document) (lines []string) {
	if next.Revision == 1 {
		return nil
	}
	if before.HasOtherAdmin(nil, statement.Auditor) && !next.HasOtherAdmin(nil, statement.Auditor) {
		lines = append(lines, "no user is left who can be an auditor, and the backup job cannot review anything")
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

	if !keepsABroker(before, next) {
		lines = append(lines, "no broker keeps its address and identity key; if the new ones are wrong, hosts and users "+
			"lose contact with the brokers and cannot receive a correction")
	}
	return lines
}

// keepsABroker reports whether some broker keeps its address and its identity key.
func keepsABroker(before, next *policy.Document) bool {
	for name, is := range next.Brokers {
		if was := before.Brokers[name]; was.Address == is.Address && was.Identity == is.Identity {
			return true
		}
	}
	return false
}

// movedBrokers returns the brokers whose address the revision changes.
func (r Revision) movedBrokers() (names []statement.BrokerName) {
	for name, before := range r.before.Current().Brokers {
		if next, stays := r.doc.Brokers[name]; stays && next.Address != before.Address {
			names = append(names, name)
		}
	}
	return names
}

// warnOfWrongAddresses warns if a broker does not answer at its new address. It also warns about addresses such as
// localhost, which answer if this command runs on the broker's machine, but which no other machine can use.
func (r Revision) warnOfWrongAddresses(ctx context.Context, env *cli.Env) {
	for _, name := range r.movedBrokers() {
		next := r.doc.Brokers[name]
		host, _, _ := net.SplitHostPort(next.Address)
		if ip := net.ParseIP(host); ip.IsUnspecified() || ip.IsLoopback() || host == "localhost" {
			env.Term.Warn("warning: other machines cannot reach broker %s at %s", name, next.Address)
		}
		if _, err := api.Probe(ctx, env.Dial, next); err != nil {
			env.Term.Warn("warning: broker %s does not answer at %s: %v; check the address before you sign", name, next.Address, err)
		}
	}
}

// checkABrokerAnswers refuses a change of brokers' addresses or identity keys if no broker answers as the revision
// lists it. Hosts and users could then never receive a correction.
func (r Revision) checkABrokerAnswers(ctx context.Context, env *cli.Env) error {
	if len(r.movedBrokers()) == 0 && keepsABroker(r.before.Current(), r.doc) {
		return nil
	}
	for _, b := range r.doc.Brokers {
		if _, err := api.Probe(ctx, env.Dial, b); err == nil {
			return nil
		}
	}
	return cli.Invalid("correct the address and identity key; if they are right, put them in policy.yaml and run: pim-ssh policy sign policy.yaml",
		"no broker answers at its address in this revision, so nothing was signed")
}
