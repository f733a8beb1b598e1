package alert

import (
	"cmp"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// From rules version 10, one event needs one sign-off: a signed review or revision closes the alert about the same
// thing. Nothing that a host reports does, because a compromised host can report anything.

// SignOff is the review or policy revision that closed an alert.
type SignOff struct {
	Event    uint64 `json:"event"`             // its index in the audit log
	Revision uint64 `json:"revision,omitzero"` // 0 for a review
}

// signOffIn returns the zero value unless the event is a review or a revision.
func (d *Detector) signOffIn(ev event.Event) SignOff {
	if d.Rules >= feature.OneSignOff {
		switch e := ev.(type) {
		case *event.PolicyAdopted:
			return SignOff{e.Index, e.Revision}
		case *event.GrantReviewed, *event.EntryReviewed:
			return SignOff{Event: e.Head().Index}
		}
	}
	return SignOff{}
}

// reviewCloses reports whether a review by this user counts as acknowledging the alert. For an alert about the
// reviewer, it does so only if they could also have acknowledged it.
func (d *Detector) reviewCloses(a *Alert, by statement.Person) bool {
	if d.Rules < feature.OneSignOff || a == nil || !a.IsOpen() || d.doc.Alerts[a.Rule].Severity != "" {
		return false
	}
	isAdmin := d.doc.MayBe(statement.Operator, by) || d.doc.MayBe(statement.Auditor, by)
	return !a.Involves(by) || (isAdmin && !a.NeedsOtherAt(d.doc, by, d.Now))
}

// observeGrantReview closes the alerts that sent a grant to review, and those about how it was requested. What a host
// has reported about the grant is a separate matter, and so is an alert that ended it.
func (d *Detector) observeGrantReview(e *event.GrantReviewed) {
	id := e.Grant.Stem().Request()
	for i := range d.Alerts {
		if a := &d.Alerts[i]; a.Request == id && d.reviewCloses(a, e.Person) {
			if action := d.doc.Roles[a.Role].OnAlert[a.Rule]; action == policy.DemandReview || (action == "" && a.Host == "") {
				d.close(a, e.Person)
			}
		}
	}
	d.observeReview(string(e.Grant))
}

// closeOnReview notes that an alert, which may be nil, is about a break-glass or console session.
func (d *Detector) closeOnReview(session string, a *Alert) {
	if u := d.Unreviewed[session]; u != nil && a != nil && d.Rules >= feature.OneSignOff {
		u.Alerts = append(u.Alerts, a.ID)
	}
}

// observeSessionReview closes the alerts about a break-glass or console session. An alert about several sessions, such
// as a drill's, closes with the last review, provided that each of the reviewers could have closed it.
func (d *Detector) observeSessionReview(e *event.EntryReviewed) {
	session := summary.BreakglassID(e.Session, e.Host)
	reviewed := d.Unreviewed[session]
	d.observeReview(session)
	// A rebuilt host uses the same session IDs again, so compare the host's reports.
	if reviewed == nil || reviewed.Report != cmp.Or(e.Report, summary.Body[statement.Review](e.Proof).Entry) {
		return
	}

	for _, id := range reviewed.Alerts {
		closes := d.reviewCloses(d.find(id), e.Person)
		isLast := true
		for _, other := range d.Unreviewed {
			if at := slices.Index(other.Alerts, id); at >= 0 && closes {
				isLast = false
			} else if at >= 0 {
				other.Alerts = slices.Delete(other.Alerts, at, at+1)
			}
		}
		if closes && isLast {
			d.close(d.find(id), e.Person)
		}
	}
}
