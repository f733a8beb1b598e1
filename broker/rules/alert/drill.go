package alert

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// drillText is the text of the alert for a drill, which is an announced test of break-glass access. A drill raises only
// this alert, at its first session. The alert is at most a warning, but the sessions still need a review.
//
// Three rules keep a real login from being disguised as a drill. First, only an operator or auditor can announce a
// drill, so stealing the host's or the custodians' keys is not enough. Second, nobody who took part can acknowledge the
// alert. Third, a session that lasts too long or has no drill result raises the normal break-glass alert (see
// findFalseDrills).
const drillText = drillPrefix + "%s: custodians logged in to %s by break-glass: %s; the drill's other " +
	"sessions raise no alert, and are reviewed together as %s"

// drillPrefix must not change: brokers of 0.3.0 look for it in the alerts that they copy from others.
const drillPrefix = "drill, announced by "

// IsDrill reports whether the alert is for the first session of an announced drill. Release 0.3.0 saved such alerts
// without the field, and marked them only by the start of their text.
func (a Alert) IsDrill() bool {
	return a.Drill || (a.Rule == policy.BreakglassEntry && strings.HasPrefix(a.Text, drillPrefix))
}

// These limits tell a drill from a real break-glass session.
const (
	DrillSessions                   = 2       // the most logins to one host in a drill
	DrillLife     statement.Seconds = 10 * 60 // how long after its announcement a drill may take place
)

// drill describes the latest break-glass drill that was announced for a host. With the zero value, no session counts as
// part of a drill.
type drill struct {
	Series     uint64
	At         statement.Time
	Custodians []statement.Person
	Left       int // how many more sessions may count as part of the drill
}

// series is one break-glass drill across several hosts. The drill is announced separately for each host, and the series
// is identified by the log index of the first announcement.
//
// An announcement joins a series if it has the same user and custodians, is for a new host, and comes within DrillLife
// of the previous announcement.
type series struct {
	By         statement.Person
	Custodians []statement.Person
	Last       statement.Time // when the drill was last announced for a host
	Rang       bool
	Hosts      int
	Silent     []statement.HostName // hosts that have not reported a result yet
}

// drillLogin is a break-glass session that is assumed to be part of a drill. It is kept until the host has reported
// both the session's end and the drill's result.
type drillLogin struct {
	Host   statement.HostName
	Actors []statement.Person
	Items  string
	Since  statement.Time

	Series      uint64 `json:",omitzero"`
	Ended       bool   `json:",omitzero"`
	NeedsResult bool   `json:",omitzero"`
}

func (d *Detector) expectDrill(e *event.DrillAnnounced) {
	body := summary.Body[statement.Drill](e.Proof)
	h := d.Hosts[body.On]
	if h == nil {
		return
	}

	first := e.Index
	for _, index := range lists.SortedKeys(d.Drills) {
		// Add the host to a running drill by the same user and custodians. If that drill already includes the host,
		// start a new drill, which raises a new alert. Otherwise someone could keep using the host unnoticed by
		// announcing the drill again and again.
		if s := d.Drills[index]; s.By == e.Person && slices.Equal(s.Custodians, body.Custodians) && h.Drill.Series < index {
			first = index
		}
	}

	s := lists.GetOrAdd(d.Drills, first)
	s.By = e.Person
	s.Custodians = body.Custodians
	s.Last = e.At
	s.Hosts++
	s.Silent = append(s.Silent, body.On)
	h.Drill = drill{Series: first, At: e.At, Custodians: body.Custodians, Left: DrillSessions}
}

// observeBreakglass raises the alert for a break-glass or console session, unless the session is part of a drill that has
// already raised one.
func (d *Detector) observeBreakglass(h *host, about Alert, e *event.HostReported, report statement.Report) {
	id := summary.BreakglassID(report.Session, about.Host)
	items := summary.Some(report.Items, "; ")
	about.Next = "pim-ssh show " + id
	for _, custodian := range report.Custodians() {
		about.Actors = append(about.Actors, statement.Person(custodian.Name))
	}
	d.awaitReview(id, about)
	if u := d.Unreviewed[id]; u != nil && d.Rules >= feature.OneSignOff {
		u.Report = e.Proof.Hash()
	}

	s := d.Drills[h.Drill.Series]
	if s == nil || !h.Drill.take(report, d.Now) {
		raised := d.occurred(policy.BreakglassEntry, about, breakglassTexts[summary.BreakglassKind(report)], about.Host, items)
		d.closeOnReview(id, raised)
		return
	}

	if u := d.Unreviewed[id]; u != nil {
		u.Drill = h.Drill.Series
		u.Index = e.Index
	}
	d.Logins[id] = drillLogin{Host: about.Host, Actors: about.Actors, Items: items, Since: d.Now, Series: h.Drill.Series,
		NeedsResult: d.isQuiet()}

	if !s.Rang {
		s.Rang = true
		about.Drill = true
		about.Next = "pim-ssh inbox"
		if d.isQuiet() {
			about.Actors = append(slices.Clip(about.Actors), s.By)
			if d.doc.Alert(policy.BreakglassEntry).Severity == policy.Critical {
				about.Severity = policy.Warning
			}
		}
		raised := d.occurred(policy.BreakglassEntry, about, drillText, s.By, about.Host, items, summary.DrillID(h.Drill.Series))
		if d.Rules >= feature.OneSignOff {
			d.track(raised, subjectOf(policy.BreakglassEntry, h.Drill.Series))
		}
	}
	d.closeOnReview(id, d.openAlert(subjectOf(policy.BreakglassEntry, h.Drill.Series)))
}

// observeLeft marks a drill's break-glass session as ended. It ignores sessions that are not part of a drill.
func (d *Detector) observeLeft(id string) {
	if l, is := d.Logins[id]; is {
		l.Ended = true
		d.updateLogin(id, l)
	}
}

func (d *Detector) updateLogin(id string, l drillLogin) {
	d.Logins[id] = l
	if l.Ended && !l.NeedsResult {
		delete(d.Logins, id)
	}
}

// observeDrilled notes the result of a drill on a host, and raises an alert if the drill failed.
func (d *Detector) observeDrilled(h *host, about Alert, failures []string) {
	h.Drill.Left = 0
	for id, l := range d.Logins {
		if l.Host == about.Host {
			l.NeedsResult = false
			d.updateLogin(id, l)
		}
	}

	for _, s := range d.Drills {
		s.Silent = slices.DeleteFunc(s.Silent, func(name statement.HostName) bool { return name == about.Host })
	}

	if len(failures) > 0 {
		d.setApart(h.Drill.Series, about.Host)
		d.occurredOnHost(policy.DrillFailed, identical(h.Drill.Series, failures), about,
			"the break-glass drill on %s failed: %s", about.Host, summary.Some(failures, "; "))
	}
}

// findFalseDrills treats a drill's session as a real break-glass session if it lasts longer than DrillLife, or if the
// host reports no drill result by then. Otherwise custodians could disguise real work on a host as an announced drill.
func (d *Detector) findFalseDrills() {
	for _, id := range lists.SortedKeys(d.Logins) {
		l := d.Logins[id]
		if d.Now <= l.Since.Add(DrillLife) {
			continue
		}

		delete(d.Logins, id)
		if u := d.Unreviewed[id]; u != nil {
			u.Drill = 0
		}

		about := Alert{Host: l.Host, Actors: l.Actors, Next: "pim-ssh show " + id}
		if l.Ended {
			raised := d.occurredOnHost(policy.BreakglassEntry, identical(l.Series), about, "a break-glass session on %s was "+
				"announced as a drill, but the host reported no drill within %d minutes: %s", l.Host, DrillLife/60, l.Items)
			d.closeOnReview(id, raised)
			continue
		}
		raised := d.occurred(policy.BreakglassEntry, about,
			"a break-glass session on %s began during a drill, and the host did not report its end within %d minutes: %s",
			l.Host, DrillLife/60, l.Items)
		d.closeOnReview(id, raised)
	}
}

// endDrills removes the drills that are over, and raises an alert for hosts that reported no result. A missing result
// counts as a failure: if the custodians cannot log in, the host never learns of the drill, and so reports nothing.
func (d *Detector) endDrills() {
	for _, index := range lists.SortedKeys(d.Drills) {
		s := d.Drills[index]
		if d.Now <= s.Last.Add(DrillLife) {
			continue
		}

		delete(d.Drills, index)
		if len(s.Silent) == 0 {
			continue
		}

		about := Alert{Next: "pim-ssh breakglass drill " + string(s.Silent[0])}
		if len(s.Silent) == 1 {
			about.Host = s.Silent[0]
		}
		d.setApart(index, s.Silent...)
		d.occurred(policy.DrillFailed, about, "%d of %d hosts reported no result for the drill by %s, so break-glass "+
			"may not work on them: %s",
			len(s.Silent), s.Hosts, s.By, text.Join(s.Silent, ", "))
	}
}

// setApart takes the sessions on these hosts out of a drill, so that each is reviewed separately.
func (d *Detector) setApart(series uint64, hosts ...statement.HostName) {
	for _, u := range d.Unreviewed {
		if u.Drill == series && slices.Contains(hosts, u.Host) {
			u.Drill = 0
		}
	}
}

// DrillOf returns the id of the drill that an unreviewed break-glass session belongs to, or "". index is the audit log
// index of the session's report. It is needed because two machines that had the same name can have the same session id.
func (d *Detector) DrillOf(entry string, index uint64) string {
	if u := d.Unreviewed[entry]; u != nil && u.Drill != 0 && u.Index == index {
		return summary.DrillID(u.Drill)
	}
	return ""
}

// remindOfDrill raises a single review_overdue alert for all sessions of a drill.
func (d *Detector) remindOfDrill(one *unreviewed) {
	for _, u := range d.Unreviewed {
		if u.Drill == one.Drill {
			u.Reminded = d.Now
		}
	}
	raised := d.raise(policy.ReviewOverdue, Alert{Next: "pim-ssh inbox"}, "the drill %s has been waiting for a review for %d hours",
		summary.DrillID(one.Drill), d.Now.Sub(one.Since)/hour)
	d.replaceReminder(raised, one.Drill)
}

// take reports whether a break-glass session is part of the drill, and if so uses up one of the drill's allowed
// sessions. Sessions that began before the drill was announced never match. Their reports can arrive now, because a
// drill restarts the host's agent.
func (a *drill) take(session statement.Report, now statement.Time) bool {
	var entered []statement.Person
	for _, custodian := range session.Custodians() {
		entered = append(entered, statement.Person(custodian.Name))
	}
	slices.Sort(entered)
	if a.Left == 0 || now > a.At.Add(DrillLife) || session.At.Add(event.MaxSkew) < a.At ||
		!slices.Equal(entered, a.Custodians) {
		return false
	}
	a.Left--
	return true
}
