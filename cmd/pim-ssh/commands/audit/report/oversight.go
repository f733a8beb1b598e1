package report

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// revision is one change of the policy.
type revision struct {
	At       statement.Time `json:"at"`
	Number   uint64         `json:"revision"`
	SignedBy string         `json:"signed_by"`
	Changes  []string       `json:"changes"`

	event uint64
}

// Shown returns the changes for the page. It leaves out the policy's new expiry date, which nearly every revision has.
func (r revision) Shown() []string {
	return lists.Drop(r.Changes, func(line string) bool { return brief(line) == "" })
}

// maxChanges is the maximum number of changes that the report lists for one revision.
const maxChanges = 50

// noteOversight notes the period's policy revisions, blocks, reviews and acknowledgements.
func (p *period) noteOversight(ev event.Event, row summary.Event) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		p.Revisions = append(p.Revisions, p.adopt(e))
	case *event.PolicyAnnounced:
		p.Revisions = append(p.Revisions, revision{At: row.At, Number: e.Revision, Changes: []string{row.What}})
	case *event.PolicyForked:
		p.Revisions = append(p.Revisions, revision{At: row.At, Number: e.Revision, Changes: []string{row.What}})
	case *event.EpochBegun:
		p.noteLostRevisions(e)
	case *event.KeysBlocked, *event.KeysUnblocked, *event.SubjectBlocked, *event.SubjectUnblocked:
		p.noteBlock(ev, row)
	case *event.GrantReviewed:
		p.noteReview(row, string(e.Grant), fmt.Sprintf("%s, %s of %s", cli.ShortID(string(e.Grant)), row.Role, row.Person))
	case *event.EntryReviewed:
		p.noteReview(row, row.Entry, "session "+row.Entry)
	case *event.AlertsAcknowledged:
		ids := summary.Body[statement.Acknowledgement](e.Proof).Alerts
		p.Alerts.Acknowledgements = append(p.Alerts.Acknowledgements, &acknowledgement{row.At, row.Actor, row.Why, ids})
	}
}

// noteLostRevisions marks the revisions that the backup lacked. The restore logs them again, with the backup's time.
func (p *period) noteLostRevisions(e *event.EpochBegun) {
	backup, isStated := summary.Body[statement.Restore](e.Proof).BackupEnd()
	for i, r := range p.Revisions {
		if isStated && r.event >= backup.Events {
			p.Revisions[i].Changes = slices.Insert(r.Changes, 0, "signed between the backup and the restore of "+date(e.At))
		}
	}
}

// noteReview adds a review to the report, and marks the grant or session with the given ID as reviewed.
func (p *period) noteReview(row summary.Event, id, subject string) {
	review := &incident{At: row.At, Who: row.Actor, Where: summary.Some(row.Scope(), ", "), What: subject + ": " + row.Why}
	if one := p.incidents[id]; one != nil {
		one.ReviewedBy = describeReviewer(statement.Person(row.Actor), row.About())
		review.session = one.session
	}
	p.Reviews = append(p.Reviews, review)
}

func describeReviewer(reviewer statement.Person, holders []statement.Person) string {
	if slices.Contains(holders, reviewer) {
		return string(reviewer) + " (their own)"
	}
	return string(reviewer)
}

// addAccess adds a row of audit grants to the report. The report's figures about grants all come from these rows.
func (p *period) addAccess(a *summary.Access) {
	p.Accesses = append(p.Accesses, a)
	p.NotFullyRecorded += a.Incomplete
	if a.Kind == summary.ByGrant {
		p.countGrant(a)
	} else if a.From < p.since && a.Logged == 0 && a.Drill == "" {
		p.continueSession(a)
	}
	// A reinstalled host reuses session IDs. To be sure that this is the same session, also compare the index of its
	// first event in the audit log.
	if one := p.incidents[a.ID]; one != nil && (one.session == nil || one.session.index == a.Events[0]) {
		one.ReviewedBy = describeReviewer(a.ReviewedBy, a.People())
	}
}

// adopt processes a newly adopted policy revision: it notes removed users and ended eligibility, and returns the
// revision's row for the report.
func (p *period) adopt(e *event.PolicyAdopted) revision {
	p.Adoptions++
	r := revision{At: e.At, Number: e.Revision, event: e.Index}
	doc, known := p.chain.At(e.Revision)
	if !known {
		r.Changes = []string{"this computer has not verified the revision; run pim-ssh policy log while a broker is reachable"}
		return r
	}

	before, _ := p.chain.At(e.Revision - 1)
	r.SignedBy = signersOf(before, doc, e.Proof)
	r.Changes = []string{"the first policy"}
	if before != nil {
		r.Changes = policyfile.DifferenceForAlert(before, doc, true)
		p.noteEligible(before, e.At)
		p.noteRemovals(before, doc, r)
	}

	p.adopted = e.At
	if more := len(r.Changes) - maxChanges; more > 0 {
		r.Changes = append(r.Changes[:maxChanges], fmt.Sprintf("and %d more: pim-ssh policy log", more))
	}
	return r
}

// signersOf returns the names of those who signed the policy revision doc. The "before" argument is the previous
// revision, or nil if doc is the first.
func signersOf(before, doc *policy.Document, proof statement.Proof) string {
	if before == nil {
		before = doc
	}
	// Ignore the error. If a signature is invalid, signers is empty and the report names nobody.
	signers, _ := statement.OpenPayload(statement.KindPolicy, proof)
	signed, _ := before.Signatures(doc, signers)
	names := text.Join(signed.Stewards, ", ")
	if len(signed.Custodians) > 0 {
		names += " (custodians: " + text.Join(signed.Custodians, ", ") + ")"
	}
	return names
}
