package policy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// pinHosts adds pins to the next revision for keys that no longer belong to an operator, or that need stronger MFA from
// now on. A pin lists what the key has signed so far, so that it cannot enrol more hosts.
//
// Without the --pin-hosts flag, pins are added only if the policy already has version 5 or later, because older
// programs cannot read that version. A failure is then only a warning, because nothing must prevent stewards from
// removing an operator.
func (j joined) pinHosts(ctx context.Context, chain policy.Chain, next *policy.Document, asked bool) (warning string, _ error) {
	keys := lint.UnpinnedKeys(chain, next)
	if !asked { // A key that was removed earlier may have been misused since, so it is pinned only at a steward's request.
		keys = slices.DeleteFunc(keys, func(key statement.Key) bool {
			return !chain.Current().AcceptsOperator(statement.Signer{Key: key, Presence: true, Verified: true})
		})
	}
	if len(keys) == 0 {
		return "", nil
	}

	err := errors.New("pinning requires release 0.3.0 on all hosts and brokers")
	if asked || next.V >= 5 {
		err = j.addPins(ctx, next, keys)
	}
	if err == nil || asked {
		return "", err
	}

	what := "an operator's key is being removed"
	if next.OperatorKey(keys[0]) {
		what = "an operator's key will no longer be enough without MFA"
	}
	return fmt.Sprintf("%s, but its hosts are not pinned (%v): with that key, a "+
		"compromised broker could present a fake host to users who have not listed the hosts since", what, err), nil
}

func (j joined) addPins(ctx context.Context, next *policy.Document, keys []statement.Key) (err error) {
	if !j.online {
		return cli.Invalid("pim-ssh cluster status", "cannot list the hosts to pin, because no broker answered")
	}
	pinned := *next
	if pinned.Pins, err = j.c.Pins(ctx, keys); err != nil {
		return err
	}
	pinned.V = max(pinned.V, pinned.MinVersion())
	if pinned.Size() > statement.MaxPolicy {
		return cli.Invalid("remove hosts that no longer exist: pim-ssh host list", "the pinned hosts would make the policy too large")
	}
	*next = pinned
	return nil
}

// checkPinsAreComplete refuses a new revision if a key that it pins has enrolled another host since the revision was
// signed. The pin does not list that host, so publishing would make the host unusable.
func checkPinsAreComplete(ctx context.Context, c *cli.Connection, proofs []statement.Proof) error {
	chain := c.Chain()
	for _, proof := range proofs[min(uint64(len(proofs)), chain.Ref().Revision):] {
		proof, _ = chain.Unpack(proof)
		chain, _ = chain.Adopt(proof)
		next, err := policy.Parse(proof.Payload)
		if err != nil || len(next.Pins) == 0 {
			continue // publishing will report a parse error
		}

		now, err := c.Pins(ctx, slices.Collect(maps.Keys(next.Pins)))
		if err != nil {
			c.Term.Warn("cannot check whether revision %d pins every host: %v", next.Revision, err)
		}

		for key, pins := range now {
			if slices.ContainsFunc(pins, func(p policy.Pin) bool {
				_, listed := slices.BinarySearch(next.Pins[key], p)
				return !listed
			}) {
				return cli.Denied(`if it was proposed: pim-ssh policy decline --why "hosts have changed"; then sign the change again`,
					"key %s has enrolled or removed a host since revision %d was signed, so the revision's pins are incomplete",
					key.Fingerprint(), next.Revision)
			}
		}
	}
	return nil
}
