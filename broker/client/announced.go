package client

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Announced is a policy revision that is signed, but takes effect only after a delay in which stewards can object.
//
// If custodians signed the revision, the delay starts when this client first sees the revision.
//
// If stewards signed it, the brokers tell the client when the delay ends. A local timer would start too late for a user
// who runs the client only once a week. That user could then verify nothing until the timer ran out.
type Announced struct {
	*policy.Announced
	Proof   statement.Proof
	From    statement.Time // when the revision takes effect on this client
	InForce bool           // the brokers already use the revision
}

// Announced returns the next policy revision if its delay has not ended yet, either on this client or on the brokers.
// Otherwise it returns nil.
func (c *Client) Announced() *Announced { return c.announced }

// sighting records when this client first saw a revision that custodians signed. The revision's delay starts then, and
// is measured with the local clock. An attacker with stolen keys or compromised brokers therefore cannot shorten the
// delay, which gives the stewards time to warn users.
type sighting struct {
	Revision statement.Hash `json:"revision"`
	Seen     statement.Time `json:"seen"`
}

const announcedFile = "announced"

// firstSeen returns when this client first saw a revision. For a new revision, it saves the current time.
func (c *Client) firstSeen(revision statement.Hash) (statement.Time, error) {
	unlock := c.lock()
	defer unlock()
	var noted sighting
	err := readJSON(filepath.Join(c.config.Dir, announcedFile), &noted)
	if err == nil && noted.Revision == revision && noted.Seen <= c.Clock() {
		return noted.Seen, nil
	}
	noted = sighting{revision, c.Clock()}
	return noted.Seen, c.writeJSON(announcedFile, noted)
}

var errDelayed = errors.New("its delay has not ended yet")

// followAnnounced handles a revision that takes effect only after a delay. It returns the client's chain with the
// revision appended, or errDelayed if the revision must still wait.
func (c *Client) followAnnounced(early *policy.Announced, proof statement.Proof, from origin) (policy.Chain, error) {
	switch {
	case len(early.Stewards) > 0 && from == fromFile:
		return policy.Chain{}, errDelayed
	case len(early.Stewards) == 0 && from != fromPerson:
		if err := c.noteAnnounced(&proof, from == fromBrokers, 0); err != nil {
			return policy.Chain{}, err
		}
		if from == fromFile || c.Clock() < c.announced.From {
			return policy.Chain{}, errDelayed
		}
	}
	return c.chain.Adopt(proof)
}

// noteAnnounced remembers in c.announced that a revision is waiting for its delay to end. If custodians signed the
// revision, the user gets one warning. A revision without valid signatures is ignored.
//
// brokersFrom is the end of the delay according to the brokers, or zero if unknown.
func (c *Client) noteAnnounced(proof *statement.Proof, inForce bool, brokersFrom statement.Time) error {
	if proof == nil {
		return nil
	}
	if c.announced != nil && c.announced.Proof.Hash() == proof.Hash() {
		c.announced.InForce = c.announced.InForce || inForce
		return nil
	}

	_, err := c.chain.Advance(*proof)
	var next *policy.Announced
	if !errors.As(err, &next) {
		return nil
	}
	if len(next.Stewards) > 0 {
		c.announced = &Announced{Announced: next, Proof: *proof, From: cmp.Or(brokersFrom, c.Clock().Add(next.Delay))}
		return nil
	}

	seen, err := c.firstSeen(proof.Hash())
	if err != nil {
		return err
	}
	c.announced = &Announced{Announced: next, Proof: *proof, From: seen.Add(next.Delay), InForce: inForce}
	if inForce && c.announced.From <= c.Clock() {
		return nil // no new warning: the delay is over, and the user was warned when it began
	}

	when := fmt.Sprintf("It takes effect on this computer at %s, unless the stewards sign a different one", c.announced.From)
	if inForce {
		when = fmt.Sprintf("The brokers already use it. It takes effect on this computer at %s, or when you run "+
			"pim-ssh login CHAINFILE --no-sso with a file from the custodians or a steward", c.announced.From)
	}
	c.config.Warn("POLICY: custodians %s signed revision %d instead of the stewards. %s", commaList(next.By),
		next.Revision, when)
	c.config.Warn("to see what it changes, run pim-ssh policy log; if the stewards still have their keys, tell them now")
	return nil
}

// refuseWhileBehind returns a clearer version of a verification error if the brokers already use a policy revision
// whose delay is still running on this client. Other users' messages then refer to that revision, so the client cannot
// verify them yet. In any other case it returns nil.
func (c *Client) refuseWhileBehind(id string, err error) error {
	a := c.announced
	if a == nil || !a.InForce {
		return nil
	}
	return broker.Refusef(broker.Denied,
		fmt.Sprintf("wait until %s, or: pim-ssh login CHAINFILE --no-sso, with a file from the custodians or a steward", a.From),
		"%s cannot be verified until policy revision %d takes effect on this computer: %v", id, a.Revision, err)
}

func commaList(names []policy.CustodianName) string { return text.Join(names, ",") }
