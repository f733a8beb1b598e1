// Package trustroot chooses the policy that a machine in a pool enrols with. That policy is the host's root of trust:
// the agent verifies later revisions and grants starting from it.
//
// A new machine starts from the signed policy file in its image or cloud user data, unless that file has expired. It
// then fetches later revisions. It trusts neither the brokers nor the uplink, so it accepts a fetched revision only if
// its signatures verify against the revisions before it. It never skips the delay of a fetched revision that custodians
// signed without the stewards.
//
// pam/pool creates the enrolment token and submits it. This package has one file.
package trustroot

import (
	"bytes"
	"context"
	"fmt"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/tokenfile"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/link"
)

// FromImage returns the policy that a new machine starts from.
func FromImage(path string, now statement.Time) (policy.Chain, error) {
	chain, err := ReadFile(path)
	if err != nil {
		return chain, err
	}
	if err := tokenfile.CheckFresh(chain, now); err != nil {
		return policy.Chain{}, fmt.Errorf("%s: %w: replace it with the output of pim-ssh policy chain, here and in the "+
			"image or the user data", path, err)
	}
	return chain, nil
}

// ReadFile reads and verifies a signed policy file. Each line of the file holds one signed revision.
func ReadFile(path string) (policy.Chain, error) {
	if system.IsSpecial(path) {
		return policy.Chain{}, fmt.Errorf("cannot read the signed policy file %s: %w", path, system.ErrNotRegular)
	}
	data, err := bounded.ReadSigned(path)
	if err != nil {
		return policy.Chain{}, fmt.Errorf("cannot read the signed policy file, which the image or the user data must "+
			"provide: %w", err)
	}

	var proofs []statement.Proof
	for line := range bytes.Lines(bytes.TrimSpace(text.Decode(data))) {
		proof, err := statement.ParseProof(line)
		if err != nil {
			return policy.Chain{}, fmt.Errorf("%s: line %d is not a signed policy: %w", path, len(proofs)+1, err)
		}
		proofs = append(proofs, proof)
	}

	chain, err := policy.Verify(proofs)
	if err != nil {
		return policy.Chain{}, fmt.Errorf("%s: %w", path, err)
	}
	return chain, nil
}

// Dial connects to the brokers of a policy.
type Dial func(context.Context, policy.Chain) (*link.Client, error)

// ForFirstEnrolment fetches the policy revisions that stewards have signed since the machine's image was built, and
// appends them to chain. A revision that normally takes effect only after a delay is accepted at once. Even on error,
// it returns the revisions accepted so far.
func ForFirstEnrolment(ctx context.Context, dial Dial, chain policy.Chain) (policy.Chain, error) {
	return catchUp(ctx, dial, chain, policy.Chain.CatchUp)
}

// ForRenewal fetches newer policy revisions before a token renewal. Unlike ForFirstEnrolment, it stops at the first
// revision that takes effect only after a delay. Otherwise brokers could bypass that delay by triggering a renewal.
func ForRenewal(ctx context.Context, dial Dial, chain policy.Chain) (policy.Chain, error) {
	return catchUp(ctx, dial, chain, policy.Chain.Advance)
}

// catchUp fetches newer policy revisions from the brokers and appends them to chain. It stops when there are no more,
// or when the advance function rejects a revision. Even on error, it returns the revisions accepted so far.
func catchUp(ctx context.Context, dial Dial, chain policy.Chain, advance policy.Step) (policy.Chain, error) {
	for {
		before := chain.Ref()
		client, err := dial(ctx, chain)
		if err != nil {
			return chain, err
		}
		proofs, err := client.Policies(ctx, before.Revision)
		// Extend stops at a revision that must wait for its delay. The agent applies that revision later.
		chain, _ = chain.Extend(proofs, advance)
		if link.IsWrongBroker(err) { // the brokers' keys may have changed since our revision
			client.UnverifiedPolicies(ctx, before.Revision, func(proofs []statement.Proof) { chain = chain.AdvanceUnverified(proofs) })
		}
		client.Close()
		if chain.Ref() == before {
			return chain, err
		}
	}
}
