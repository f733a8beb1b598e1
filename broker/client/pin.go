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

// Join returns a client of the deployment in a chain file, which a steward handed out. It takes nothing from the
// network. Where Config.Dir holds a deployment already, the file has to be of the same one, and the client never goes
// back. The first time nothing is written before Pin.
func Join(config Config, file []byte) (*Client, error) {
	proofs, err := ParseChainFile(file)
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "ask a steward for the signed policy file", "this is not a signed policy file: %w", err)
	}
	pinned, errSaved := readSaved(config.Dir) // first, so that the revisions in it are not verified again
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

// origin is who showed a policy revision. It matters for one that has a delay.
type origin int

const (
	fromBrokers origin = iota // brokers follow it; here it counts once its delay is over
	fromFile                  // a file to publish: brokers announce it first
	fromPerson                // somebody who handed it out says that it counts
)

// Adopt follows policy revisions that a person handed out, who knows whether a delay is over.
func (c *Client) Adopt(proofs []statement.Proof) error { return c.follow(proofs, fromPerson) }

// followBrokers follows the revisions that brokers have, and notes the one that they announce. Brokers send a long
// chain in parts, so it asks until an answer brings nothing new.
func (c *Client) followBrokers(ctx context.Context) error {
	brokers, err := c.brokers()
	if err != nil {
		return err
	}
	for before := c.chain.Ref(); ; {
		held := c.chain.Ref()
		shown, err := brokers.PackedPolicies(ctx, held.Revision-1) // the one held here too: another in its place is a fork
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
			c.announced = nil // a restore drops an announcement
		}
		return c.noteAnnounced(shown.Announced, false, shown.AnnouncedFrom)
	}
}

// NewerChain returns the client's chain with the revisions that brokers have after it. It follows and saves nothing, so
// it may be called before Pin. It stops with an error at a revision that custodians signed: that one counts only from a
// file, or after its delay.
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

// follow is advance, and pins what it followed.
func (c *Client) follow(proofs []statement.Proof, from origin) error {
	before := c.chain.Ref()
	if err := c.advance(proofs, from); err != nil {
		return err
	}
	return c.pinMoved(before)
}

// advance goes forward along signed revisions, and never back. Revisions that are known are passed over. A fork is kept
// as evidence: see fork.go. What custodians signed in place of the stewards waits, with all that follows it,
// until its delay is over. Anything else that does not follow is refused.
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

// refusal explains why the client does not follow a revision.
func (c *Client) refusal(proof statement.Proof, err error) error {
	if policy.VersionOf(proof.Payload) > policy.Version {
		return broker.Refusef(broker.Denied, "upgrade pim-ssh", "this pim-ssh is too old to read the newest policy revision")
	}
	newest := c.chain.Ref().Revision
	if _, unfit := c.chain.Until(newest - 1).Adopt(proof); unfit != nil || !errors.Is(err, policy.ErrForeign) {
		return foreignPolicy(err)
	}
	// Somebody joined with a file before its revision counted, or with the stewards' after the custodians' did. The client
	// cannot switch by itself: the keys of lost stewards may be stolen.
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
