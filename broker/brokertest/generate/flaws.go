package generate

import (
	"slices"

	"pim-ssh/broker/statement"
)

// A Flaw makes an honest plan nearly valid. Many stop exactly at a limit, or matter only for some roles, and then leave
// the plan valid. Only the model says which.
type Flaw struct {
	Name  string
	Apply func(d *Deployment, p *Plan) bool // false: the flaw does not fit the plan, which is unchanged
}

// A messageFlaw applies to a statement of any kind.
type messageFlaw struct {
	name  string
	apply func(d *Deployment, m Message) bool
}

// Flaws are all the flaws of a plan.
var Flaws = slices.Concat(requestFlaws, approvalFlaws, certificateFlaws, demandFlaws, malformedFlaws, TimeFlaws,
	extensionFlaws,
	flawsOf(statement.KindRequest, signatureFlaws, tokenFlaws, jobTokenFlaws),
	flawsOf(statement.KindDecision, signatureFlaws, tokenFlaws, passkeyFlaws),
	flawsOf(statement.KindCertificate, signatureFlaws))

// flawsOf returns flaws that each apply to one of a plan's statements of a kind.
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

// SpoilMessage gives a statement of any kind a random flaw in its head, signature or token, and returns the flaw's
// name.
func (d *Deployment) SpoilMessage(m Message) string {
	for {
		flaws := Pick(d.Rand, signatureFlaws, slices.Concat(tokenFlaws, jobTokenFlaws))
		if flaw := Pick(d.Rand, flaws...); flaw.apply(d, m) {
			return flaw.name
		}
	}
}
