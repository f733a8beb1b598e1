package reader

import (
	"fmt"
	"slices"

	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// restore is the time of which a restore may have lost the events.
type restore struct{ lastKept, at statement.Time }

// lostGrantLife is how long after a restore a lost grant may still work on an offline host: it may have been scheduled.
const lostGrantLife = 2 * policy.MaxWindow

// restoresNear returns the restores that may have lost a grant of the period.
func (s *Selection) restoresNear() (near []restore, _ error) {
	first, err := s.firstAt(s.Since, 0)
	if err != nil {
		return nil, err
	}
	all, err := s.restoresFrom(min(first, s.log.First()))
	for _, begun := range all {
		r := restore{at: begun.At}
		if last, err := s.event(begun.Index - 1); err == nil { // if it is archived, assume the worst
			r.lastKept = min(last.Head().At, begun.At)
		}
		if s.Overlaps(r.lastKept, r.at.Add(lostGrantLife)) {
			near = append(near, r)
		}
	}
	return near, err
}

// nameRestores adds the likely cause to the reasons about missing reports and grants.
func nameRestores(reasons []verdict.Reason, restores []restore) []verdict.Reason {
	for i, reason := range reasons {
		explains := func(r restore) bool {
			if reason.Code == GrantMissing {
				return reason.From >= r.lastKept && reason.From <= r.at.Add(lostGrantLife)
			}
			return reason.Code == hostverify.ReportsMissing && reason.From <= r.at && reason.Until >= r.lastKept
		}
		if at := slices.IndexFunc(restores, explains); at >= 0 {
			reasons[i].Text += fmt.Sprintf("; the brokers were restored from a backup at %s", restores[at].at)
		}
	}
	return reasons
}
