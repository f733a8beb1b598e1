package policyedit

import (
	"pim-ssh/broker"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file has the messages and checks that apply when the policy has stewards.delay.

// waits reports whether the revision must wait for the policy's delay (stewards.delay) before it takes effect. Enough
// custodians' signatures lift the delay, so the answer can change as signatures are added.
func (r Revision) waits() bool {
	before := r.before.Current()
	if !before.Delays(r.doc) {
		return false
	}
	have, _ := r.signatures() // Ignore the error: callers already refuse invalid signatures.
	return have.Needed == 0 && len(have.Custodians) < before.Breakglass.Needed
}

// timing tells the next signer when the revision takes effect. It is empty for a policy without a delay.
func (r Revision) timing(asCustodian bool) []string {
	before := r.before.Current()
	have, _ := r.signatures() // Ignore the error: callers already refuse invalid signatures.
	delay := before.Stewards.Delay.TextInOneUnit()
	switch {
	case before.Stewards.Delay == 0:
		return nil
	case asCustodian && have.Needed == 0 && len(have.Stewards) < have.Threshold:
		return []string{before.Breakglass.Delay.TextInOneUnit() + " after it is published, if custodians sign instead of the stewards",
			"as soon as it is published, if both sign"}
	case asCustodian && r.waits():
		return []string{"without the delay of " + delay + ", once enough custodians have signed", "no steward can stop it then"}
	case r.waits():
		return []string{delay + " after it is published, unless a steward stops it"}
	}
	return []string{"as soon as it is published"}
}

// checkTiming looks for problems caused by stewards.delay, the time that a published revision must wait before it takes
// effect. It fails if the new revision would expire during that wait. It warns if the current policy would expire
// during the wait, or if the new revision would displace one that is already waiting.
func checkTiming(c *cli.Connection, r Revision) error {
	before := r.before.Current()
	from := c.Clock().Add(before.Stewards.Delay)
	switch a := c.WaitingRevision(); {
	case !r.waits() && a != nil && a.Revision == r.doc.Revision && a.Proof.Hash() != r.proof.Hash():
		c.Term.Warn("warning: this discards the waiting revision %d, signed by %s; its changes must be proposed again, and "+
			"will wait again", a.Revision, cli.List(a.Stewards))
	case r.waits() && r.doc.Expires <= from:
		return cli.Invalid("write a longer expires in policy.yaml", "revision %d would expire before its delay of %s ends",
			r.doc.Revision, before.Stewards.Delay.TextInOneUnit())
	case r.waits() && before.Expires < from:
		c.Term.Warn("warning: the current policy expires at %s, before this revision can take effect, and nobody can get "+
			"access in between; first run pim-ssh policy renew, which does not wait", c.Instant(before.Expires))
	}
	return nil
}

// checkNoOtherWaits refuses a delayed revision if another is already waiting, because brokers hold only one at a time.
func checkNoOtherWaits(c *cli.Connection, r Revision) error {
	a := c.Announced()
	switch {
	case a == nil || a.Revision != r.doc.Revision || a.Proof.Hash() == r.proof.Hash() || !r.waits():
		return nil
	case len(a.Stewards) == 0:
		return broker.Refusef(broker.Conflict, "to discard their revision now: pim-ssh policy renew",
			"custodians signed another revision %d, which takes effect before this one could", a.Revision)
	}
	return broker.Refusef(broker.Conflict, "run this command again after that, or stop it: pim-ssh policy stop",
		"another revision %d is waiting and takes effect %s; only a "+
			"revision that does nothing but remove users, keys or eligibility can overtake it", a.Revision, c.Time(a.From))
}

// explainAnnounced tells the user when a published but delayed revision will take effect.
func explainAnnounced(c *cli.Connection) {
	a := c.Announced()
	if len(a.Stewards) == 0 {
		c.Term.Info("the brokers have announced revision %d, and it takes effect after %s", a.Revision, a.Delay.TextInOneUnit())
		return
	}
	c.Term.Info("revision %d is waiting, and takes effect %s", a.Revision, c.Time(a.From))
	c.Term.Info("until then, any steward can stop it: pim-ssh policy stop")
	c.Term.Info("if it cannot wait, custodians can sign it too; start with: pim-ssh policy chain --proposed --out urgent.chain")
}
