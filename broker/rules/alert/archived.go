package alert

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// learningTime is how long the rules that compare a request with the user's history stay silent after Restart.
const learningTime = 30 * statement.Day

// Recall is like Observe, but for archived events, of which only a selection is replayed. Call Restart after the last
// archived event.
func (d *Detector) Recall(e event.Event) summary.Event {
	// Skip the hourly checks. Most archived events are not replayed, so hosts would wrongly appear to be silent.
	d.Checked = e.Head().At - e.Head().At%hour
	return d.Observe(e)
}

// Standing is the input to Detector.Restart. It describes the brokers' state just after the last archived event.
type Standing struct {
	Events   uint64
	Rules    int
	At       statement.Time
	Ended    map[broker.RequestID]statement.Time // the end time of each request that brokers still hold; 0 if it has not ended
	Reviews  []broker.Review
	Enrolled func(statement.HostName) bool
}

// Restart prepares the Detector for normal use after archived events were replayed with Recall. It discards the alerts
// that those events raised. The time for which a host has been silent, or a role unused, is counted afresh.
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

// isLearning reports whether the Detector knows too little of users' history to call a request unusual.
func (d *Detector) isLearning() bool { return d.Since != 0 && d.Now < d.Since.Add(learningTime) }

// sinceText returns ", counted from TIME" for an alert's text if the Detector's history is incomplete before that time.
// It returns "" if the Detector has seen the whole audit log.
func (d *Detector) sinceText() string {
	if d.Since == 0 {
		return ""
	}
	return ", counted from " + d.Since.String()
}

// Answers returns the audit log indexes of the answers to eligibility reviews that are still in effect.
func (d *Detector) Answers() (indexes []uint64) {
	for _, role := range d.Roles {
		for _, use := range role.People {
			if use.Answer != nil {
				indexes = append(indexes, use.Answer.Index)
			}
		}
	}
	return lists.SortedSet(indexes)
}

// IsCurrent reports whether users may still look up a request: it is open, ended in the last hour, or awaits a review.
func (d *Detector) IsCurrent(id broker.RequestID) bool {
	r := d.Requests[id]
	return r != nil && (r.Ended == 0 || d.Now.Sub(r.Ended) <= hour || d.Unreviewed[string(id.Stem().Grant())] != nil)
}

// AwaitsReview reports whether an ID is that of a break-glass or console session that nobody has reviewed.
func (d *Detector) AwaitsReview(entry string) bool { return d.Unreviewed[entry] != nil }

// Fits sanity-checks a Detector that was copied from another broker, before it replaces this broker's own. For example,
// both must have seen the same number of events and have the same policy.
func (d *Detector) Fits(own *Detector) bool {
	isOdd := func(due event.GrantAlert) bool { return d.Requests[due.Grant.Stem().Request()] == nil }
	return d.Events == own.Events && slices.Equal(d.Policy, own.Policy) && !slices.ContainsFunc(d.Due, isOdd) &&
		slices.Equal(lists.SortedKeys(d.Roles), lists.SortedKeys(own.Roles)) && len(d.Alerts) <= MaxAlerts &&
		d.Checked <= own.Now.Add(longestGap)
}
