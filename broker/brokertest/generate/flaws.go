package generate

import (
	"slices"

	"pim-ssh/broker/statement"
)

// A Flaw makes a small change to an honest plan that may invalidate it. Many flaws land exactly on a limit, or matter
// only for some roles, and so leave the plan valid. The model decides which is the case.
type Flaw struct {
	Name  string
	Apply func(d *Deployment, p *Plan) bool // returns false, and changes nothing, if the flaw does not apply
}

// A messageFlaw is a flaw that can be applied to any kind of signed message.
type messageFlaw struct {
	name  string
	apply func(d *Deployment, m Message) bool
}

// Flaws lists every flaw that can be applied to a plan.
var Flaws = slices.Concat(requestFlaws, approvalFlaws, certificateFlaws, demandFlaws, malformedFlaws, TimeFlaws,
	extensionFlaws,
	flawsOf(statement.KindRequest, signatureFlaws, tokenFlaws, jobTokenFlaws),
	flawsOf(statement.KindDecision, signatureFlaws, tokenFlaws, passkeyFlaws),
	flawsOf(statement.KindCertificate, signatureFlaws))

// flawsOf turns message flaws into plan flaws. Each changes the plan's first suitable message of the given kind.
func flawsOf(kind statement.Kind, tables ...[]messageFlaw) (flaws []Flaw) {
	for _, flaw := range slices.Concat(tables...) {
		flaws = append(flaws, Flaw{string(kind) + ": " + flaw.name, func(d *Deployment, p *Plan) bool {
			return slices.ContainsFunc(p.messages(kind), func(m Message) bool { return flaw.apply(d, m) })
		}})
	}
	return flaws
}

// Spoil applies a random flaw that fits a plan, and returns its name.
func (d *Deployment) Spoil(p *Plan) string {
	for {
		if flaw := Pick(d.Rand, Flaws...); flaw.Apply(d, p) {
			return flaw.Name
		}
	}
}

// SpoilMessage applies a random flaw to a message's head, signature or token, and returns the flaw's name.
func (d *Deployment) SpoilMessage(m Message) string {
	for {
		flaws := Pick(d.Rand, signatureFlaws, slices.Concat(tokenFlaws, jobTokenFlaws))
		if flaw := Pick(d.Rand, flaws...); flaw.apply(d, m) {
			return flaw.name
		}
	}
}
