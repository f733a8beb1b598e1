package alert

import (
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

const (
	hour = 3600
	day  = 24 * hour

	requestLife = 7 * day   // how long an ended request is kept; hosts report late, and notification receivers may be down for days
	longestGap  = 400 * day // Advance catches up on missed hourly checks, but goes back no further than this.
)

// Advance runs the time-based rules for each full hour up to the given time. Events observed afterwards must not be
// older than that time.
func (d *Detector) Advance(to statement.Time) {
	d.Checked = max(d.Checked, to-to%hour-longestGap)
	for d.Events > 0 && d.Checked+hour <= to {
		d.Checked += hour
		d.Now = d.Checked

		d.findFalseDrills()
		d.endDrills()
		d.findSilentHosts()
		d.findOverdueReviews()
		d.announceRounds()
		d.checkExpiry()
		d.findOverdueBackup()
		d.dropEndedCauses()

		if d.Now%day == 0 {
			d.updateEligibility()
			d.findUnusedRoles()
			d.dropOld()
			d.findOverdueDrill()
		}
	}
}

// findSilentHosts raises a single alert for all hosts that have newly gone silent, because a network outage can silence
// thousands.
func (d *Detector) findSilentHosts() {
	var silent []statement.HostName
	limit := d.duration(policy.HostSilent)
	for name, h := range d.Hosts {
		if !h.Silent && h.Dropped == 0 && d.Now.Sub(h.Reported) >= limit {
			h.Silent = true
			silent = append(silent, name)
		}
	}
	slices.Sort(silent)
	if len(silent) > 0 {
		d.raise(policy.HostSilent, Alert{Next: "pim-ssh host list"}, "%d of %d hosts have not reported for %s: %s",
			len(silent), len(d.Hosts), limit.Text(), summary.Some(silent, ", "))
	}
}

func (d *Detector) findUnusedRoles() {
	limit := d.duration(policy.UnusedRole)
	for _, role := range lists.SortedKeys(d.Roles) {
		if d.doc.Roles[role].Emergency {
			continue // an emergency role is meant to stay unused
		}

		var idle []statement.Person
		for person, use := range d.Roles[role].People {
			if use.Eligible != 0 && !use.Unused && d.Now.Sub(max(use.Eligible, use.Last)) >= limit {
				use.Unused = true
				idle = append(idle, person)
			}
		}

		slices.Sort(idle)
		if len(idle) > 0 {
			d.raise(policy.UnusedRole, Alert{Role: role, Next: "pim-ssh access eligibility list " + string(role)},
				"%s was not used for %s by %d of %d eligible users: %s%s", role, limit.Text(), len(idle),
				len(d.doc.EligiblePeople(role, d.Now)), summary.Some(idle, ", "), d.notReviewed(role))
		}
	}
}

// unreviewed is a grant, or a break-glass or console session, that is waiting for a review.
type unreviewed struct {
	Person          statement.Person   `json:",omitzero"`
	Role            statement.RoleName `json:",omitzero"`
	Host            statement.HostName `json:",omitzero"`
	Since, Reminded statement.Time
	// Set only for a session in a drill: the log indexes of the drill's first announcement, and of the host's report of
	// the session.
	Drill, Index uint64 `json:",omitzero"`
	// Set only for a session, from rules version 10: the hash of the host's report, and the alerts about the session.
	Report statement.Hash      `json:",omitzero"`
	Alerts []statement.AlertID `json:",omitempty"`
}

func (d *Detector) awaitReview(id string, about Alert) {
	sessions := 0
	for _, u := range d.Unreviewed {
		if u.Host != "" && u.Host == about.Host {
			sessions++
		}
	}
	if sessions < maxBreakglassOfHost {
		d.Unreviewed[id] = &unreviewed{Person: about.Person, Role: about.Role, Host: about.Host, Since: d.Now, Reminded: d.Now}
	}
}

// observeReview closes the review_overdue alert of a grant or session that has been reviewed. A drill's alert closes
// when its last session has been reviewed.
func (d *Detector) observeReview(id string) {
	reviewed := d.Unreviewed[id]
	delete(d.Unreviewed, id)
	d.resolve(policy.ReviewOverdue, id)
	if reviewed == nil {
		return
	}
	for _, other := range d.Unreviewed {
		if other.Drill == reviewed.Drill {
			return
		}
	}
	d.resolve(policy.ReviewOverdue, reviewed.Drill)
}

func (d *Detector) findOverdueReviews() {
	for _, id := range lists.SortedKeys(d.Unreviewed) {
		switch u := d.Unreviewed[id]; {
		case d.Now.Sub(u.Reminded) < d.duration(policy.ReviewOverdue):
		case u.Drill != 0:
			d.remindOfDrill(u)
		default:
			u.Reminded = d.Now
			about := Alert{Person: u.Person, Role: u.Role, Host: u.Host, Next: "pim-ssh access review " + id + " --why …"}
			raised := d.raise(policy.ReviewOverdue, about, "%s has been waiting for a review for %d hours", id, d.Now.Sub(u.Since)/hour)
			d.replaceReminder(raised, id)
		}
	}
}

// directoryMemory is how long the rules remember a directory user after their last request. A time limit is needed
// because no policy revision shows that such a user has left.
const directoryMemory = 90 * statement.Day

// hasLeft reports whether the rules may forget a user or workload identity.
func (d *Detector) hasLeft(p statement.Person) bool {
	_, listed := d.doc.People[p]
	_, isMachine := d.doc.Machines[p]
	usual := d.People[p]
	return !listed && !isMachine && (usual == nil || usual.Asked == 0 || d.Now.Sub(usual.Asked) > directoryMemory)
}

func (d *Detector) dropOld() {
	clear(d.Today)
	d.keyClaims = nil
	maps.DeleteFunc(d.Drilled, func(_ statement.HostName, at statement.Time) bool { return d.Now >= at.Add(drillInterval) })
	maps.DeleteFunc(d.Subjects, func(s subject, _ statement.AlertID) bool { return d.openAlert(s) == nil })
	maps.DeleteFunc(d.Hosts, func(_ statement.HostName, h *host) bool {
		return h.Dropped != 0 && d.Now.Sub(h.Dropped) > statement.MaxPoolToken
	})
	maps.DeleteFunc(d.People, func(p statement.Person, _ *baseline) bool { return d.hasLeft(p) })

	for name, role := range d.Roles {
		maps.DeleteFunc(role.People, func(p statement.Person, u *use) bool {
			return d.hasLeft(p) && !(p.FromDirectory() && d.isUnderReview(name, u))
		})
	}

	maps.DeleteFunc(d.Requests, func(id broker.RequestID, r *Request) bool {
		return r.Ended != 0 && d.Now.Sub(r.Ended) > requestLife && d.Unreviewed[string(id.Stem().Grant())] == nil
	})
	d.Due = slices.DeleteFunc(d.Due, func(due event.GrantAlert) bool {
		return d.Requests[due.Grant.Stem().Request()] == nil
	})
}

// maxBreakglassOfHost is how many unreviewed break-glass or console sessions the Detector remembers for one host. The
// brokers' state machine keeps the details of the same number of sessions.
const maxBreakglassOfHost = 100
