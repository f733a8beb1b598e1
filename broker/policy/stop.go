package policy

import (
	"errors"
	"fmt"

	"pim-ssh/broker/statement"
)

// Some revisions take effect only after a delay, during which a steward can cancel them. To do so, the steward
// publishes a "stop": a revision that has the same number as the waiting one, but repeats the current policy exactly. A
// stop changes nothing, so it needs only one steward's signature and no MFA. (Stewards override a revision from the
// custodians in a similar way, by taking its number.)
//
// Hosts and clients need no list of cancelled revisions. They never go back in the history, so once the stop has taken
// that revision number, they cannot accept the cancelled revision.

// authorizeStop checks the content and signatures of a revision that cancels a delayed revision.
func (d *Document) authorizeStop(stop *Document, s Signatures) (authority, error) {
	changesPolicy := stop.Expires != d.Expires || len(stop.Pins) > 0 || !isSame(d.rules(), stop.rules())
	if changesPolicy {
		return unsigned, errors.New("it stops a waiting revision, but also changes the policy")
	}
	if len(s.Stewards) == 0 {
		return unsigned, fmt.Errorf("only a steward can stop a waiting revision: %w", ErrUnsigned)
	}
	return byOneSteward, nil
}

// AdvanceUnverified adds revisions that came from an unauthenticated source. It checks their signatures as usual, and
// applies two more limits.
//
// It adds neither a revision that has a waiting period, nor anything after that revision. Only brokers announce such
// revisions. If one comes from another source, the stewards may never have had the chance to cancel it.
//
// It adds a "stop" (a revision that cancels a delayed one) only if an ordinary revision follows. A stop needs just one
// signature, so an attacker with one steward's key and control of the network could otherwise fork a host's policy
// history.
func (c Chain) AdvanceUnverified(proofs []statement.Proof) Chain {
	kept := c
	for _, proof := range proofs {
		next, err := c.Advance(proof)
		if err != nil {
			break
		}
		c = next
		if c.Current().Stops == "" {
			kept = c
		}
	}
	return kept
}
