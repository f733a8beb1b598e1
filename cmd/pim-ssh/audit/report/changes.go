package report

import (
	"fmt"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
)

// revision is one change of the policy.
type revision struct {
	At       statement.Time
	Number   uint64
	SignedBy string
	Changes  []string
}

// maxChanges is how many changes of one revision the page has.
const maxChanges = 50

// noteOversight notes the month's policy revisions and reviews.
func (m *months) noteOversight(ev event.Event, row summary.Event) {
	review := &incident{At: row.At, Who: row.Actor, Where: summary.Some(row.Scope(), ", ")}
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		m.Revisions = append(m.Revisions, m.revisionOf(e))
	case *event.PolicyAnnounced:
		m.Revisions = append(m.Revisions, revision{At: row.At, Number: e.Revision, Changes: []string{row.What}})
	case *event.PolicyForked:
		m.Revisions = append(m.Revisions, revision{At: row.At, Number: e.Revision, Changes: []string{row.What}})
	case *event.GrantReviewed:
		review.What = fmt.Sprintf("%s, %s of %s: %s", e.Grant, row.Role, row.Person, row.Why)
	case *event.EntryReviewed:
		review.What = fmt.Sprintf("session %s: %s", row.Entry, row.Why)
	case *event.EligibilityReviewed:
		review.What = row.What + ": " + row.Why
	}
	if review.What != "" {
		m.Reviews = append(m.Reviews, review)
	}
}

func (m *months) revisionOf(e *event.PolicyAdopted) revision {
	r := revision{At: e.At, Number: e.Revision}
	doc, known := m.chain.At(e.Revision)
	if !known {
		r.Changes = []string{"this computer has not verified the revision; run pim-ssh policy log while a broker is reachable"}
		return r
	}
	before, _ := m.chain.At(e.Revision - 1)
	r.SignedBy, r.Changes = signersOf(before, doc, e.Proof), []string{"the first policy"}
	if before != nil {
		r.Changes = policyfile.Difference(before, doc)
	}
	if more := len(r.Changes) - maxChanges; more > 0 {
		r.Changes = append(r.Changes[:maxChanges], fmt.Sprintf("and %d more: pim-ssh policy log", more))
	}
	return r
}

// signersOf names who signed a revision. The one before it is nil for the first.
func signersOf(before, doc *policy.Document, proof statement.Proof) string {
	if before == nil {
		before = doc
	}
	signers, _ := statement.OpenPayload(statement.KindPolicy, proof) // nobody is named for a signature that fails
	signed, _ := before.Signatures(doc, signers)
	names := text.Join(signed.Stewards, ", ")
	if len(signed.Custodians) > 0 {
		names += " (custodians: " + text.Join(signed.Custodians, ", ") + ")"
	}
	return names
}
