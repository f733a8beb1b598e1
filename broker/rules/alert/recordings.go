package alert

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// observeAnchor handles a host's report about a session recording. It raises an alert if the host could not record the
// session, or if the recording has more gaps than were reported earlier today.
//
// Gaps often come in large numbers, so a grant gets no second alert within a day while its first alert is open. If the
// grant is unknown, that limit applies to the host instead.
func (d *Detector) observeAnchor(report statement.Report, about Alert, row summary.Event) {
	anchor := *cmp.Or(report.Anchor, &statement.Anchor{Pieces: 1})
	gaps := int(anchor.Gaps)
	what := "has a gap in the recording of"
	if anchor.Pieces == 0 {
		gaps++
		what = "could not record"
	}

	key := fmt.Sprint(policy.RecordingGap, " ", about.Host, " ", anchor.ID)
	if gaps <= d.Today[key] {
		return
	}
	d.Today[key] = gaps

	if d.Requests[row.Request] != nil {
		about.Person = row.Person
		about.Role = row.Role
		about.Request = row.Request
		about.Next = "pim-ssh show " + report.Grant
	}
	if !d.hasOpenGap(about) {
		d.occurred(policy.RecordingGap, about, "%s %s session %s as %s: %s", about.Host, what, report.Session,
			report.Account, cmp.Or(report.Why, "no reason given"))
	}
}

func (d *Detector) hasOpenGap(about Alert) bool {
	for _, a := range slices.Backward(d.Alerts) {
		if d.Now.Sub(a.At) >= statement.Day {
			break
		}
		if a.Rule == policy.RecordingGap && a.AcknowledgedBy == "" && a.Request == about.Request &&
			(a.Request != "" || a.Host == about.Host) {
			return true
		}
	}
	return false
}
