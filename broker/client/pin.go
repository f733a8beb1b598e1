package client

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const joinHint = "pim-ssh login CHAINFILE, with the signed policy file; or run the command that your admin's pim-ssh user add " +
	"printed; to create a deployment: pim-ssh init --help"

// ErrNotJoined says that Config.Dir holds no deployment.
var ErrNotJoined = broker.Refusef(broker.Invalid, joinHint, "this account has not joined a deployment")

// Join takes a signed policy file that a steward handed out, and returns a client for that deployment. It does not use
// the network. On a first join, nothing is saved until the caller calls Client.Pin.
//
// If Config.Dir already holds a policy, the file must belong to the same deployment. An outdated file never takes the
// client back to an older revision.
func Join(config Config, file []byte) (*Client, error) {
	proofs, err := ParseChainFile(file)
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "ask a steward for the signed policy file", "this is not a signed policy file: %w", err)
	}

	pinned, errSaved := readSaved(config.Dir) // load this first, so that VerifyChain skips the saved revisions
	chain, err := VerifyChain(proofs)
	if err != nil {
		return nil, broker.Refusef(broker.Denied, "do not join; show the file to a steward",
			"the signed policy file failed verification: %w", err)
	}

	if errors.Is(errSaved, ErrNotJoined) {
		return newClient(config, chain), nil
	}
	if errSaved != nil {
		return nil, errSaved
	}
	if pinned.chain.Deployment() != chain.Deployment() {
		return nil, broker.Refusef(broker.Denied, "check that you have the right file; to use both deployments, "+
			"run this command again with --profile NAME, using a new name; to leave your deployment, and "+
			"with it the host keys that break-glass uses on this computer: mv "+config.Dir+" "+config.Dir+".old",
			"this account has joined deployment %s, but the file is for deployment %s", pinned.chain.Deployment(), chain.Deployment())
	}

	c := newClient(config, pinned.chain)
	return c, c.Adopt(proofs)
}

// origin says where a policy revision came from, which determines how its delay is handled.
type origin int

const (
	fromBrokers origin = iota // the brokers use the revision; this client adopts it once its delay is over
	fromFile                  // the user is just now publishing the revision from a file, so any delay is not over yet
	fromPerson                // a trusted user supplied the revision and says that it is in effect, so any delay is skipped
)

// Adopt applies and saves policy revisions without waiting for their delays. They must come from a trusted user, who
// knows that the delays are over.
func (c *Client) Adopt(proofs []statement.Proof) error { return c.follow(proofs, fromPerson) }

// followBrokers adopts the brokers' newer revisions, and notes any revision that they announce. Brokers send a long
// chain in parts, so it asks until an answer brings nothing new.
func (c *Client) followBrokers(ctx context.Context) error {
	brokers, err := c.brokers()
	if err != nil {
		return err
	}
	for before := c.chain.Ref(); ; {
		held := c.chain.Ref()
		shown, err := brokers.PackedPolicies(ctx, held.Revision-1) // include our newest revision, to detect a fork
		if err == nil {
			err = c.advance(shown.Policies, fromBrokers)
		}
		if err == nil && c.chain.Ref() != held {
			continue
		}
		if api.IsWrongBroker(err) && c.followUnknownBrokers(ctx, brokers) {
			if brokers, err = c.brokers(); err == nil {
				continue
			}
		}

		if err := c.pinMoved(before); err != nil {
			c.config.Warn("cannot save the new policy revision: %v", err)
		}
		if api.IsWrongBroker(err) || (err != nil && len(shown.Policies) > 0) {
			c.warnIfForked(ctx)
		}
		if err != nil {
			return err
		}

		c.confirmOrSendBack(ctx, shown)
		if len(shown.Policies) < 2 && shown.Announced == nil {
			c.announced = nil // no revision is waiting at the brokers any more, perhaps because they were restored
		}
		return c.noteAnnounced(shown.Announced, false, shown.AnnouncedFrom)
	}
}

// followUnknownBrokers adopts the stewards' newer revisions from whoever answers at the brokers' addresses, and reports
// whether there were any. The brokers may have got new keys while this computer was away.
func (c *Client) followUnknownBrokers(ctx context.Context, brokers *api.Client) bool {
	before := c.chain.Ref()
	brokers.UnverifiedPolicies(ctx, before.Revision, func(shown api.Policies) {
		c.chain = c.chain.AdvanceUnverified(shown.Policies)
	})
	if c.chain.Ref() == before {
		return false
	}
	c.disconnect()
	return true
}

// NewerChain fetches the brokers' newer policy revisions, and returns a copy of the client's chain with them appended.
// It changes and saves nothing, so it may be called between Join and Pin.
//
// It fails if custodians signed one of the revisions instead of the stewards. The client accepts such a revision only
// from a file, or after waiting for its delay.
func (c *Client) NewerChain(ctx context.Context) (policy.Chain, error) {
	brokers, err := c.brokers()
	if err != nil {
		return policy.Chain{}, err
	}

	for chain := c.chain; ; {
		shown, err := brokers.PackedPolicies(ctx, chain.Ref().Revision)
		if err != nil {
			return chain, err
		}
		before := chain.Ref()
		if chain, err = chain.Extend(shown.Policies, policy.Chain.CatchUp); err != nil {
			return policy.Chain{}, fmt.Errorf("cannot update to the brokers' policy: %w", err)
		}
		if chain.Ref() == before {
			return chain, nil
		}
	}
}

// follow calls advance, and saves the chain if it changed.
func (c *Client) follow(proofs []statement.Proof, from origin) error {
	before := c.chain.Ref()
	if err := c.advance(proofs, from); err != nil {
		return err
	}
	return c.pinMoved(before)
}

// advance appends signed revisions to the client's chain, skipping those that the chain already has. It stops without
// an error at a revision whose delay is still running, such as one that custodians signed instead of the stewards.
//
// If the stewards signed two different revisions with the same number, both are saved as evidence (see fork.go). Any
// other revision that does not fit the chain is refused.
func (c *Client) advance(proofs []statement.Proof, from origin) error {
	for _, proof := range proofs {
		var next policy.Chain
		proof, err := c.chain.Unpack(proof)
		if err == nil {
			next, err = c.chain.Advance(proof)
		}
		if early := (*policy.Announced)(nil); errors.As(err, &early) {
			next, err = c.followAnnounced(early, proof, from)
		}

		var fork *policy.Fork
		switch {
		case errors.Is(err, policy.ErrKnown):
			continue
		case errors.Is(err, errDelayed):
			return nil
		case errors.As(err, &fork) && from == fromBrokers:
			c.warnOfFork(fork)
			return c.keepFork(fork)
		case errors.As(err, &fork):
			return errors.Join(c.keepFork(fork), broker.Refusef(broker.Denied, c.forkHint(), "%w", err))
		case err != nil:
			return c.refusal(proof, err)
		}

		c.chain = next
		c.announced = nil
	}
	return nil
}

// refusal turns an error from verifying a policy revision into an error with an explanation and a hint for the user.
func (c *Client) refusal(proof statement.Proof, err error) error {
	if policy.VersionOf(proof.Payload) > policy.Version {
		return broker.Refusef(broker.Denied, "upgrade pim-ssh", "this pim-ssh is too old to read the newest policy revision")
	}
	newest := c.chain.Ref().Revision
	if _, unfit := c.chain.Until(newest - 1).Adopt(proof); unfit != nil || !errors.Is(err, policy.ErrForeign) {
		return foreignPolicy(err)
	}

	// The received revision has the same number as the client's newest revision, and both are validly signed. This
	// happens if the user joined with a revision that the brokers never adopted. Either that revision was still waiting
	// for its delay, or it came from the stewards after a rival revision from the custodians had taken effect.
	//
	// Let the user choose instead of switching automatically, because even the stewards' signatures are in doubt.
	// Custodians sign when the stewards have lost their keys, and a thief may now have those keys.
	who := "the stewards and the custodians each signed a revision"
	if c.chain.Until(newest-1).Current().Stewards.Delay != 0 {
		who = "a waiting revision was stopped or replaced, so there are two versions of revision"
	}
	return broker.Refusef(broker.Denied,
		"ask the stewards and custodians which one is valid; to switch to the other: rm "+
			filepath.Join(c.config.Dir, chainFile)+", then pim-ssh login CHAINFILE --no-sso with their file",
		"%s %d: this computer uses %s, and received %s", who, newest,
		c.chain.Ref().Hash, proof.Hash())
}

func (c *Client) pinMoved(before statement.PolicyRef) error {
	if c.chain.Ref() == before {
		return nil
	}
	note := ""
	if c.chain.Current().Stops != "" {
		note = "; it changes nothing, and stops the waiting revision"
	}
	c.config.Info("policy revision %d is now in effect (was %d)%s", c.chain.Ref().Revision, before.Revision, note)
	defer c.saveMovedHosts()
	return c.Pin()
}

func foreignPolicy(err error) error {
	return broker.Refusef(broker.Denied, "pim-ssh login CHAINFILE --no-sso, if a steward has given you a newer file",
		"a policy revision does not continue this deployment's policy history: %w", err)
}
