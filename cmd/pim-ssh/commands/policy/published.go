package policy

import (
	"cmp"
	"context"
	"errors"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// readPublished fetches the policy from a broker. The "known" argument holds the revisions that we already have, and
// the broker must authenticate with a key that the newest of them lists. The user needs no key for this, and nothing is
// saved to disk.
func readPublished(ctx context.Context, env *cli.Env, known policy.Chain) (policyedit.Published, error) {
	brokers, err := api.NewClient(api.Config{Policy: known.Current(), Address: env.Getenv("PIM_SSH_BROKER"), Known: known.Deployment()})
	if err != nil {
		return policyedit.Published{}, err
	}
	defer brokers.Close()

	var last api.Policies
	// Drop the newest revision that we know, and fetch it again, to check that the brokers really have it. That
	// revision may have been signed but never published.
	chain, err := policyedit.ExtendChain(known.Until(known.Ref().Revision-1), known.Deployment(), func(after uint64) ([]statement.Proof, error) {
		var err error
		last, err = brokers.PackedPolicies(ctx, after)
		return last.Policies, err
	})
	if err != nil {
		return policyedit.Published{}, err
	}

	if chain.Until(known.Ref().Revision).Ref() != known.Ref() {
		return policyedit.Published{}, cli.Denied("tell the stewards and an operator", "the brokers do not have revision %d, %s, "+
			"although it is signed", known.Ref().Revision, known.Ref().Hash)
	}

	p := policyedit.Published{Chain: chain}
	if last.Announced != nil {
		if next, err := chain.Adopt(*last.Announced); err == nil {
			p.Announced = next.Current()
		}
	}
	return p, nil
}

// readWithoutJoining is like readPublished, for a computer that has not joined the deployment. The file argument is the
// user's policy.yaml. It need not be trusted, because it only supplies the brokers' addresses. The brokers' keys come
// from the fetched revisions, which are verified against the deployment ID in id.
func readWithoutJoining(ctx context.Context, env *cli.Env, id string, file *policy.Document) (policyedit.Published, error) {
	deployment, err := statement.ParseHash(id)
	if err != nil {
		return policyedit.Published{}, cli.Usage("a steward sees the ID with: pim-ssh account whoami", "invalid --deployment: %v", err)
	}

	var failures []error
	for _, name := range lists.SortedKeys(file.Brokers) {
		address := cmp.Or(env.Getenv("PIM_SSH_BROKER"), file.Brokers[name].Address)
		chain, err := policyedit.FetchChain(ctx, address, deployment)
		var p policyedit.Published
		if err == nil {
			p, err = readPublished(ctx, env, chain)
		}
		if err == nil {
			return p, nil
		}
		failures = append(failures, err)
	}
	return policyedit.Published{}, errors.Join(failures...)
}
