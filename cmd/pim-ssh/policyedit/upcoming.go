package policyedit

import (
	"context"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Upcoming is a revision that has not taken effect yet. Either it needs more signatures, or it is fully signed and the
// waiting period that the policy requires is not over.
type Upcoming struct {
	Revision uint64
	Proposal *client.Proposal // nil if the revision has all its signatures
	From     statement.Time   // when a fully signed revision takes effect

	Changes  []string
	Warnings []string
	Facts    []term.Field
}

// ReadUpcoming describes the upcoming revisions as policy approve would, including the warnings that it prints.
func ReadUpcoming(ctx context.Context, c *cli.Connection) (all []Upcoming, _ error) {
	add := func(u Upcoming, doc *policy.Document, proof statement.Proof) {
		j := joined{c, true}
		r := Revision{before: c.Chain(), doc: doc, proof: proof}
		j.warnOfChanges(ctx, c.Env, r)
		j.readEffects(ctx, &r)
		u.Revision = doc.Revision
		u.Changes = r.withEffects(policyfile.Difference(c.Policy(), doc))
		u.Warnings = NewWarnings(c.Policy(), doc, c.Clock())
		u.Facts = append(u.Facts, r.labelEffects.Fields()...)
		u.Facts = append(u.Facts, r.affected)
		if u.Proposal != nil {
			u.Facts = append(u.Facts, term.Field{Label: "applies", Lines: r.timing(false)})
		}
		all = append(all, u)
	}

	if a := c.Announced(); a != nil {
		add(Upcoming{From: a.From, Facts: signerFields(a.Stewards, a.By)}, a.Next, a.Proof)
	}

	p, err := c.Proposal(ctx)
	if p != nil {
		add(Upcoming{Proposal: p, Facts: signerFields(p.Signed.Stewards, p.Signed.Custodians)}, p.Next, p.Proof)
	}
	return all, err
}

func signerFields(stewards []statement.Person, custodians []policy.CustodianName) []term.Field {
	return []term.Field{{Label: "signed by", Lines: text.Strings(stewards)}, {Label: "custodians", Lines: text.Strings(custodians)}}
}
