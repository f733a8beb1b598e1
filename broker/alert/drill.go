package alert

import (
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// The alert for an entry of a drill differs only in its text: it has the same rule and severity, and the entry waits
// for a review. Neither the host nor the custodians can call an entry a drill, because a thief has the same keys.
const drillText = DrillPrefix + "%s: custodians entered %s by break-glass: %s"

// DrillPrefix begins the text of a drill's alert, and of no other alert for an entry.
const DrillPrefix = "drill, announced by "

const (
	drillEntries                   = 2       // logins of one drill
	drillLife    statement.Seconds = 10 * 60 // for how long an announcement holds
)

// drill is the newest drill that was announced for a host. The zero value covers no entry.
type drill struct {
	By         statement.Person
	At         statement.Time
	Custodians []statement.Person
	Left       int // how many entries may still come
}

func (d *Detector) expectDrill(e *event.DrillAnnounced) {
	body := summary.Body[statement.Drill](e.Proof)
	if h := d.Hosts[body.On]; h != nil {
		h.Drill = drill{By: e.Person, At: e.At, Custodians: body.Custodians, Left: drillEntries}
	}
}

// take reports whether an entry is one of the drill, and counts it. An entry from before the announcement is not: a
// drill restarts the agent, which may then report older entries.
func (a *drill) take(entry statement.Report, now statement.Time) bool {
	var entered []statement.Person
	for _, custodian := range entry.Custodians() {
		entered = append(entered, statement.Person(custodian.Name))
	}
	slices.Sort(entered)
	if a.Left == 0 || now > a.At.Add(drillLife) || entry.At.Add(event.MaxSkew) < a.At ||
		!slices.Equal(entered, a.Custodians) {
		return false
	}
	a.Left--
	return true
}
