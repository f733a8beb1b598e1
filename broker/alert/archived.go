package alert

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// learningTime is for how long rules that compare with a person's past are silent, once that past is lost.
const learningTime = 30 * statement.Day

// Recall is Observe for an archived event that has gaps before and behind it. Restart must follow the last.
func (d *Detector) Recall(e event.Event) summary.Event {
	d.Checked = e.Head().At - e.Head().At%hour // what a gap hides is not missing
	return d.Observe(e)
}

// Standing is what the state says at the end of the archived events.
type Standing struct {
	Events   uint64
	Rules    int
	At       statement.Time
	Ended    map[broker.RequestID]statement.Time // of the requests that it holds; 0: not yet
	Reviews  []broker.Review
	Enrolled func(statement.HostName) bool
}

// Restart makes a Detector go on behind the events that it has recalled. It forgets the alerts that they raised, and
// counts silence and disuse from now on.
func (d *Detector) Restart(s Standing) {
	d.Events = s.Events
	d.Raised = 0
	d.Alerts = nil
	d.Due = nil
	d.Now = s.At
	d.Checked = s.At - s.At%hour
	d.Since = s.At
	d.Rules = s.Rules
	d.Shared = nil
	d.Term = term{Began: d.Term.Began}
	d.Waiting = statement.Hash{}
	clear(d.Subjects)
	clear(d.Today)
	for id, r := range d.Requests {
		ended, isHeld := s.Ended[id]
		r.Fired = nil
		r.First = false
		r.Ended = ended
		if !isHeld {
			r.Ended = s.At
		}
		delete(d.Unreviewed, string(id.Stem().Grant()))
	}
	for _, r := range s.Reviews {
		d.Unreviewed[string(r.Grant)] = &unreviewed{Person: r.Person, Role: r.Role, Since: r.At}
	}
	for _, u := range d.Unreviewed {
		u.Reminded = s.At
	}
	for name, h := range d.Hosts {
		h.Reported = s.At
		h.Findings = nil
		if s.Enrolled(name) {
			h.Dropped = 0
		}
	}
	for _, role := range d.Roles {
		clear(role.People)
		role.Reminded = s.At
	}
	d.updateEligibility()
}

// isLearning reports whether too little is known of people's past to call a request unusual.
func (d *Detector) isLearning() bool { return d.Since != 0 && d.Now < d.Since.Add(learningTime) }

// sinceText qualifies a count that does not reach back to the first event.
func (d *Detector) sinceText() string {
	if d.Since == 0 {
		return ""
	}
	return ", counted from " + d.Since.String()
}

// Answers returns the indexes of the reviewers' answers that still count.
func (d *Detector) Answers() (indexes []uint64) {
	for _, role := range d.Roles {
		for _, use := range role.People {
			if use.Answer != nil {
				indexes = append(indexes, use.Answer.Index)
			}
		}
	}
	slices.Sort(indexes)
	return slices.Compact(indexes)
}

// IsCurrent reports whether people may still ask about a request: it is open, ended lately, or awaits its review.
func (d *Detector) IsCurrent(id broker.RequestID) bool {
	r := d.Requests[id]
	return r != nil && (r.Ended == 0 || d.Now.Sub(r.Ended) <= hour || d.Unreviewed[string(id.Stem().Grant())] != nil)
}

// AwaitsReview reports whether an ID is that of a break-glass or console session that nobody has reviewed.
func (d *Detector) AwaitsReview(entry string) bool { return d.Unreviewed[entry] != nil }

// Fits reports whether a Detector that another broker sent can take the place of one that has seen as many events.
func (d *Detector) Fits(own *Detector) bool {
	isOdd := func(due event.GrantAlert) bool { return d.Requests[due.Grant.Stem().Request()] == nil }
	return d.Events == own.Events && slices.Equal(d.Policy, own.Policy) && !slices.ContainsFunc(d.Due, isOdd) &&
		slices.Equal(sortedKeys(d.Roles), sortedKeys(own.Roles)) && len(d.Alerts) <= MaxAlerts &&
		d.Checked <= own.Now.Add(longestGap)
}
