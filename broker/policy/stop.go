package policy

import (
	"errors"
	"fmt"

	"pim-ssh/broker/statement"
)

// A steward stops a waiting revision by publishing another one with the same number, as stewards do against custodians.
// This "stop" repeats the current policy exactly, so one steward's signature is enough, and it needs no MFA. Because the
// history only moves forwards, whoever has the stop can never be given the stopped revision, and needs no other state.

// authorizeStop is authorize for a stop.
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

// AdvanceUnverified returns the chain with those revisions from an unauthenticated source that may be followed. It ends
// before the first one that has a delay, because only brokers announce a revision to the stewards. It never ends with a
// new stop, because one steward's key and a position on the network must not be enough to put a host on a different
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
