package alert

import (
	"slices"
	"strings"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// A drill raises one alert, at its first entry, which is at most a warning. Its entries wait for a review.
//
// Neither the host nor the custodians can call an entry a drill, because a thief has the same keys: an operator or
// auditor must have announced it. Nobody who took part can acknowledge the alert, and an entry that does not end as a
// drill does raises the alert of a real one.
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
	DrillSessions                   = 2       // logins of one drill
	DrillLife     statement.Seconds = 10 * 60 // for how long an announcement holds
)

// drill is the newest drill that was announced for a host. The zero value covers no entry.
type drill struct {
	Series     uint64
	At         statement.Time
	Custodians []statement.Person
	Left       int // how many entries may still come
}

// series is the announcements of one person for the same custodians, each for another host and within DrillLife of the
// one before. People call that one drill. It is known by the index of its first announcement.
type series struct {
	By         statement.Person
	Custodians []statement.Person
	Last       statement.Time // of an announcement
	Rang       bool
	Hosts      int
	Silent     []statement.HostName // that have reported no result
}

// drillLogin is an entry that was taken for a drill's, until its host has reported its end and the drill's result.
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
	for _, index := range sortedKeys(d.Drills) {
		// A host that is announced again rings again: else announcements could keep it open in silence.
		if s := d.Drills[index]; s.By == e.Person && slices.Equal(s.Custodians, body.Custodians) && h.Drill.Series < index {
			first = index
		}
	}
	s := getOrAdd(d.Drills, first)
	s.By = e.Person
	s.Custodians = body.Custodians
	s.Last = e.At
	s.Hosts = s.Hosts + 1
	s.Silent = append(s.Silent, body.On)
	h.Drill = drill{Series: first, At: e.At, Custodians: body.Custodians, Left: DrillSessions}
}

// observeEntry raises the alert for an entry, unless it belongs to a drill that has rung.
func (d *Detector) observeEntry(h *host, about Alert, index uint64, report statement.Report) {
	id := summary.EntryID(report.Session, about.Host)
	items := summary.Some(report.Items, "; ")
	about.Next = "pim-ssh show " + id
	for _, custodian := range report.Custodians() {
		about.Actors = append(about.Actors, statement.Person(custodian.Name))
	}
	d.awaitReview(id, about)
	s := d.Drills[h.Drill.Series]
	if s == nil || !h.Drill.take(report, d.Now) {
		d.occurred(policy.BreakglassEntry, about, entryTexts[summary.EntryKind(report)], about.Host, items)
		return
	}
	if u := d.Unreviewed[id]; u != nil {
		u.Drill = h.Drill.Series
		u.Index = index
	}
	d.Logins[id] = drillLogin{Host: about.Host, Actors: about.Actors, Items: items, Since: d.Now, Series: h.Drill.Series,
		NeedsResult: d.isQuiet()}
	if !s.Rang {
		s.Rang = true
		about.Drill = true
		about.Next = "pim-ssh inbox"
		if d.isQuiet() {
			about.Actors = append(slices.Clip(about.Actors), s.By)
			if Setting(d.doc, policy.BreakglassEntry).Severity == policy.Critical {
				about.Severity = policy.Warning
			}
		}
		d.occurred(policy.BreakglassEntry, about, drillText, s.By, about.Host, items, summary.DrillID(h.Drill.Series))
	}
}

// observeLeft notes the end of an entry.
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

// observeDrilled notes a host's result.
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

// findFalseDrills makes a real entry of each that stays longer than a drill does, or after which the host reports no
// result. Otherwise custodians could work on a host under the cover of an announcement.
func (d *Detector) findFalseDrills() {
	for _, id := range sortedKeys(d.Logins) {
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
			d.occurredOnHost(policy.BreakglassEntry, identical(l.Series), about, "a break-glass session on %s was "+
				"announced as a drill, but the host reported no drill within %d minutes: %s", l.Host, DrillLife/60, l.Items)
			continue
		}
		d.occurred(policy.BreakglassEntry, about,
			"a break-glass session on %s began during a drill, and the host did not report its end within %d minutes: %s",
			l.Host, DrillLife/60, l.Items)
	}
}

// endDrills names the hosts that reported no result of a drill that is over. A host that lets no custodian in cannot
// know that it was tried.
func (d *Detector) endDrills() {
	for _, index := range sortedKeys(d.Drills) {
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
			len(s.Silent), s.Hosts, s.By, summary.Join(s.Silent, ", "))
	}
}

// setApart takes the entries of hosts out of a drill, so that each is reviewed by itself.
func (d *Detector) setApart(series uint64, hosts ...statement.HostName) {
	for _, u := range d.Unreviewed {
		if u.Drill == series && slices.Contains(hosts, u.Host) {
			u.Drill = 0
		}
	}
}

// DrillOf returns the id of the drill of an entry that waits for its review; "" if it has none. index is of the entry's
// report: two machines that had one name can have entries with one id.
func (d *Detector) DrillOf(entry string, index uint64) string {
	if u := d.Unreviewed[entry]; u != nil && u.Drill != 0 && u.Index == index {
		return summary.DrillID(u.Drill)
	}
	return ""
}

// remindOfDrill raises one alert for all entries of a drill.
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

// take reports whether an entry is one of the drill, and counts it. An entry from before the announcement is not: a
// drill restarts the agent, which may then report older entries.
func (a *drill) take(entry statement.Report, now statement.Time) bool {
	var entered []statement.Person
	for _, custodian := range entry.Custodians() {
		entered = append(entered, statement.Person(custodian.Name))
	}
	slices.Sort(entered)
	if a.Left == 0 || now > a.At.Add(DrillLife) || entry.At.Add(event.MaxSkew) < a.At ||
		!slices.Equal(entered, a.Custodians) {
		return false
	}
	a.Left--
	return true
}
