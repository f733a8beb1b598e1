package client

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const joinHint = "pim-ssh login CHAINFILE, with the signed policy file; or run the command that your admin's pim-ssh user add " +
	"printed; to create a deployment: pim-ssh init --help"

// ErrNotJoined says that Config.Dir holds no deployment.
var ErrNotJoined = broker.Refusef(broker.Invalid, joinHint, "this account has not joined a deployment")

// Join returns a client for the deployment in a signed policy file from a steward. It does not use the network. If
// Config.Dir already holds a deployment, the file must be for the same one, and the client never goes back to an older
// revision. On a first join, nothing is saved until Pin is called.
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
	fromFile                  // the user is publishing the revision from a file, so its delay has yet to run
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

		if err := c.pinMoved(before); err != nil {
			c.config.Warn("cannot save the new policy revision: %v", err)
		}
		if err != nil {
			return err
		}
		if len(shown.Policies) < 2 && shown.Announced == nil {
			c.announced = nil // the brokers no longer announce a revision, as after a restore
		}
		return c.noteAnnounced(shown.Announced, false, shown.AnnouncedFrom)
	}
}

// NewerChain returns the client's chain extended by the brokers' newer revisions. It neither adopts nor saves them, so
// it may be called before Pin. It fails at a revision that custodians signed, which is accepted only from a file or
// after its delay.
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

// advance extends the client's chain with signed revisions, skipping those that it already has. A fork is saved as
// evidence: see fork.go. A revision that custodians signed instead of the stewards waits until its delay is over, and
// so do all later ones. Any other revision that does not continue the chain is refused.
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
			c.config.Warn("%s; tell the stewards", err)
			return c.keepFork(fork)
		case errors.As(err, &fork):
			return errors.Join(c.keepFork(fork), broker.Refusef(broker.Denied, "stop, and show this to the stewards",
				"%w", err))
		case err != nil:
			return c.refusal(proof, err)
		}

		c.chain = next
		c.announced = nil
	}
	return nil
}

// refusal explains why the client cannot adopt a revision.
func (c *Client) refusal(proof statement.Proof, err error) error {
	if policy.VersionOf(proof.Payload) > policy.Version {
		return broker.Refusef(broker.Denied, "upgrade pim-ssh", "this pim-ssh is too old to read the newest policy revision")
	}
	newest := c.chain.Ref().Revision
	if _, unfit := c.chain.Until(newest - 1).Adopt(proof); unfit != nil || !errors.Is(err, policy.ErrForeign) {
		return foreignPolicy(err)
	}

	// The client's newest revision and the received revision have the same number, and both are validly signed. This
	// happens if the user joined with a revision that had not taken effect yet. It also happens if they joined with a
	// stewards' revision after a rival revision from the custodians had taken effect.
	//
	// Let the user choose instead of switching automatically. Custodians sign when the stewards have lost their keys,
	// and a thief may now have those keys.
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
