package policyedit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// pinHosts stops a former operator's key from enrolling more hosts. It writes into the next revision a list of the host
// enrolments and removals that the key has signed so far, called its "pins". From then on, only those are valid. The
// same is done for an operator's key that no longer meets the policy's MFA requirement.
//
// The asked argument is the --pin-hosts flag. Without it, a failure is only a warning, because stewards must always be
// able to remove an operator.
func (j joined) pinHosts(ctx context.Context, chain policy.Chain, next *policy.Document, asked bool) (warning string, _ error) {
	keys := lint.UnpinnedKeys(chain, next)
	// Without --pin-hosts, skip the keys that an earlier revision already removed. Someone may have used such a key to
	// enrol a fake host after the removal. Listing the key's hosts in the policy now would declare the fake host valid.
	if !asked {
		keys = slices.DeleteFunc(keys, func(key statement.Key) bool {
			return !chain.Current().AcceptsOperator(statement.Signer{Key: key, Presence: true, Verified: true})
		})
	}
	if len(keys) == 0 {
		return "", nil
	}

	var err error
	if !asked && next.V < pinsVersion { // checkReadable must not refuse a version that only the pins need
		var obstacles []obstacle
		if obstacles, err = j.obstacles(ctx, pinsVersion); len(obstacles) > 0 {
			err = errors.New(obstacles[0].what)
		}
	}
	if err == nil {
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

// checkPinsAreComplete checks a new revision that removes an operator's key. Such a revision can list the hosts that
// the key has enrolled (its "pins"), and then only those hosts stay valid. The check fails if the key enrolled another
// host after the list was made, because publishing the revision would make that host unusable.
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
