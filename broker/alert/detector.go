package alert

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Detector is what the rules remember of the events so far. Its fields are exported so that it can be saved as JSON.
// It is not safe for concurrent use.
type Detector struct {
	Events  uint64            // how many it has seen
	Raised  int               // alerts since the last event
	Now     statement.Time    // of the last event or hourly check
	Checked statement.Time    // the last full hour that was checked
	Since   statement.Time    `json:",omitzero"` // it knows little of the time before: see Restart
	Policy  []byte            // the payload in force
	Keep    statement.Seconds `json:",omitzero"` // of recordings, by the last policy that had any

	LastRestore statement.Time `json:",omitzero"`
	Rules       int            `json:",omitzero"` // in force; it may be 0 while they are older than 7
	Term        term           `json:",omitzero"`
	Contested   bool           `json:",omitzero"` // custodians or a fork have contested the policy in force
	Waiting     statement.Hash `json:",omitzero"` // the revision that last waited for its delay, since rules 9

	Alerts []Alert            // sorted by id
	Due    []event.GrantAlert // on which a role has not acted yet

	Requests   map[broker.RequestID]*Request // until requestLife after their end
	People     map[statement.Person]*baseline
	Leavers    []statement.Person `json:",omitempty"` // whom a revision has removed, since rules 8
	Roles      map[statement.RoleName]*roleUse
	Hosts      map[statement.HostName]*host
	Unreviewed map[string]*unreviewed        // by the id of the grant or entry
	Drills     map[uint64]*series            // that go on
	Logins     map[string]drillLogin         // by the id of the entry
	Today      map[string]int                // see occurred, observeAnchor, observeRoutine and observeBlockerRefusal
	Shared     map[string]sharedAlert        `json:",omitempty"` // by the hash of rule and cause
	Subjects   map[subject]statement.AlertID `json:",omitempty"` // see repeats.go

	CustodiansSince statement.Time                        `json:",omitzero"`
	Drilled         map[statement.HostName]statement.Time `json:",omitempty"` // when each last passed a drill

	doc        *policy.Document
	difference DifferenceFunc
	routine    policy.AlertRule                // whose alert about the last event is routine
	keyClaims  map[uint64][]statement.HostName // an index of Hosts by HostKeys; nil until claimsOf builds it
}

// DifferenceFunc is policyfile.DifferenceForAlert. Clients import this package, and must not need that package's YAML parser.
type DifferenceFunc func(old, new *policy.Document, byDanger bool) []string

// New returns a Detector before the first event.
func New(difference DifferenceFunc) *Detector {
	return &Detector{Requests: map[broker.RequestID]*Request{}, People: map[statement.Person]*baseline{},
		Roles: map[statement.RoleName]*roleUse{}, Hosts: map[statement.HostName]*host{},
		Unreviewed: map[string]*unreviewed{}, Drills: map[uint64]*series{}, Logins: map[string]drillLogin{},
		Today: map[string]int{}, doc: &policy.Document{}, difference: difference}
}

// Resume makes a Detector ready that was read from JSON.
func (d *Detector) Resume(difference DifferenceFunc) (err error) {
	d.difference = difference
	d.doc, err = policy.Parse(d.Policy)
	return err
}

// Document returns the policy in force.
func (d *Detector) Document() *policy.Document { return d.doc }

// isQuiet reports whether rules 7 are in force, under which routine use raises no alerts. Until then, brokers of 0.3.0
// may be in the cluster, and an acknowledgement must close the same alert on all brokers.
func (d *Detector) isQuiet() bool { return d.Rules >= 7 }

// Position returns the id after which the next alert comes.
func (d *Detector) Position() statement.AlertID {
	return statement.AlertID{Event: max(d.Events, 1) - 1, N: d.Raised}
}

// Observe applies the rules to the next event. It returns the event's row, with its request's person and role.
func (d *Detector) Observe(e event.Event) summary.Event {
	row := summary.Of(e)
	if d.Events == 0 || row.At.Add(hour) < d.Checked { // a clock was ahead
		d.Checked = row.At - row.At%hour
		d.withdrawExpiry(row.At)
	}
	d.Advance(row.At)
	d.Events = row.Index + 1
	d.Raised = 0
	d.Now = row.At
	d.findFalseDrills()
	d.endDrills()
	d.checkExpiry()
	if reported, is := e.(*event.HostReported); is && d.Requests[row.Request] != nil &&
		!d.CountsFor(reported, row.Request) {
		row = row.WithoutGrant()
	}
	if filed, is := e.(*event.RequestFiled); is {
		d.observeFiled(filed)
	} else if r := d.Requests[row.Request]; r != nil {
		row.Person = r.Person
		row.Role = r.Role
		d.observeRequest(e, row.Request, r)
	}
	if reported, is := e.(*event.HostReported); is {
		d.observeReport(reported, row)
	}
	d.observeCodes(event.ChecksOf(e), statement.Person(row.Actor))
	d.routine = d.observeRoutine(e)
	d.observeDeployment(e, row)
	return row
}

// CountsFor reports whether a report comes from a host of a request's grant.
func (d *Detector) CountsFor(report *event.HostReported, id broker.RequestID) bool {
	r := d.Requests[id]
	return r != nil && summary.GrantScope{Filed: r.Index, Hosts: r.Hosts, Labels: r.Labels}.HasReporter(report,
		d.EnrolmentOf(report.Host))
}

// getOrAdd returns a map's value, which it adds if there is none.
func getOrAdd[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
