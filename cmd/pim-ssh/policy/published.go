package policy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// published holds the policy that was fetched from the brokers. The signatures of every revision are verified. We have
// to trust the brokers on two points: that they hide no newer revision, and that the revisions in chain have finished
// any waiting period before taking effect.
type published struct {
	chain     policy.Chain
	announced *policy.Document // the next revision, if it is waiting for its delay to end
	waiting   *policy.Document // the proposed revision that still needs signatures, if this user may see it
}

// readPublished fetches the policy from a broker. The "known" argument holds the revisions that we already have, and
// the broker must authenticate with a key that the newest of them lists. The user needs no key for this, and nothing is
// saved to disk.
func readPublished(ctx context.Context, env *cli.Env, known policy.Chain) (published, error) {
	brokers, err := api.NewClient(api.Config{Policy: known.Current(), Address: env.Getenv("PIM_SSH_BROKER")})
	if err != nil {
		return published{}, err
	}
	defer brokers.Close()

	var last api.Policies
	// Drop the newest revision that we know, and fetch it again, to check that the brokers really have it. That
	// revision may have been signed but never published.
	chain, err := extend(known.Until(known.Ref().Revision-1), known.Deployment(), func(after uint64) ([]statement.Proof, error) {
		var err error
		last, err = brokers.PackedPolicies(ctx, after)
		return last.Policies, err
	})
	if err != nil {
		return published{}, err
	}

	if chain.Until(known.Ref().Revision).Ref() != known.Ref() {
		return published{}, cli.Denied("tell the stewards and an operator", "the brokers do not have revision %d, %s, "+
			"although it is signed", known.Ref().Revision, known.Ref().Hash)
	}

	p := published{chain: chain}
	if last.Announced != nil {
		if next, err := chain.Adopt(*last.Announced); err == nil {
			p.announced = next.Current()
		}
	}
	return p, nil
}

// readAsStranger is like readPublished, for a computer that has not joined the deployment. The file argument is the
// user's policy.yaml. It need not be trusted, because it only supplies the brokers' addresses. The brokers' keys come
// from the fetched revisions, which are verified against the deployment ID in id.
func readAsStranger(ctx context.Context, env *cli.Env, id string, file *policy.Document) (published, error) {
	deployment, err := statement.ParseHash(id)
	if err != nil {
		return published{}, cli.Usage("a steward sees the ID with: pim-ssh account whoami", "invalid --deployment: %v", err)
	}

	var failures []error
	for _, name := range slices.Sorted(maps.Keys(file.Brokers)) {
		address := cmp.Or(env.Getenv("PIM_SSH_BROKER"), file.Brokers[name].Address)
		chain, err := FetchAll(ctx, address, deployment)
		var p published
		if err == nil {
			p, err = readPublished(ctx, env, chain)
		}
		if err == nil {
			return p, nil
		}
		failures = append(failures, err)
	}
	return published{}, errors.Join(failures...)
}

// FetchAll downloads all revisions of a deployment from the server at address, and verifies their signatures. A policy
// can require a delay before a revision takes effect, but FetchAll does not check that this time has passed.
func FetchAll(ctx context.Context, address string, deployment statement.Hash) (policy.Chain, error) {
	return extend(policy.Chain{}, deployment, func(after uint64) ([]statement.Proof, error) {
		return api.UnverifiedPoliciesAt(ctx, address, "", after)
	})
}

// extend verifies and appends the revisions that fetch returns, until there are no more. On success, the chain is not
// empty.
func extend(chain policy.Chain, deployment statement.Hash, fetch func(after uint64) ([]statement.Proof, error)) (policy.Chain, error) {
	const hint = "check the deployment ID, and the brokers' addresses in the file"
	for {
		page, err := fetch(chain.Ref().Revision)
		switch {
		case err != nil:
			return chain, err
		case chain.Ref().Revision == 0 && (len(page) == 0 || page[0].Hash() != deployment):
			return chain, cli.Denied(hint, "the server that answered is not a broker of deployment %s", deployment)
		case len(page) == 0:
			return chain, nil
		}

		expected := chain.Ref().Revision + uint64(len(page))
		chain, err = chain.Extend(page, policy.Chain.Adopt)
		if chain.Ref().Revision != expected {
			return chain, cli.Denied(hint, "the server sent a revision %d that fails verification: %v", chain.Ref().Revision+1,
				cmp.Or(err, policy.ErrKnown))
		}
	}
}
