package policy

import (
	"errors"
	"fmt"

	"pim-ssh/broker/statement"
)

// A steward cancels a delayed revision by publishing another one with the same number, just as stewards can override a
// custodians' revision. This "stop" repeats the current policy exactly, so one steward's signature is enough, and it
// needs no MFA. Because the history only moves forwards, a host or client that has the stop can never accept the
// cancelled revision, and needs no other state.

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

// AdvanceUnverified adds as many revisions from an unauthenticated source as is safe. It ends before the first delayed
// revision, because only brokers announce such a revision to the stewards. The result never ends with a new cancelling
// revision (a "stop"), because one steward's key and control of the network must not be enough to put a host on a
// different history.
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
