package cli

import "pim-ssh/broker/client"

// WaitingRevision returns the policy revision that stewards have signed, but whose waiting period (the stewards.delay
// setting) has not passed yet. It returns nil if there is none.
func (c *Connection) WaitingRevision() *client.Announced {
	if a := c.Announced(); a != nil && len(a.Stewards) > 0 {
		return a
	}
	return nil
}

// WarnOfWaitingRevision tells a steward that a revision is waiting, when it takes effect, and how to stop it.
func (c *Connection) WarnOfWaitingRevision() {
	if a := c.WaitingRevision(); a != nil && c.Policy().Steward(c.Person()) {
		c.Term.Warn("policy revision %d, signed by %s, is waiting and takes effect %s", a.Revision, List(a.Stewards), c.Time(a.From))
		c.Term.Warn("to review it: pim-ssh policy log; to stop it: pim-ssh policy stop")
	}
}
