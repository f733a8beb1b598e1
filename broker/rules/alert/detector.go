package alert

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Detector applies the alert rules to events, and holds what the rules need to remember. Its fields are exported so
// that it can be saved as JSON. It is not safe for concurrent use.
type Detector struct {
	Events  uint64            // the number of events seen
	Raised  int               // the number of alerts raised since the last event
	Now     statement.Time    // the time of the last event or hourly check
	Checked statement.Time    // the last full hour that was checked
	Since   statement.Time    `json:",omitzero"` // history before this time is incomplete; see Restart
	Policy  []byte            // the payload of the current policy
	Keep    statement.Seconds `json:",omitzero"` // recordings.keep in the last policy that had recordings

	LastRestore statement.Time `json:",omitzero"`
	Rules       int            `json:",omitzero"` // the current rules version; may be 0 for versions before 7
	Term        term           `json:",omitzero"`
	// Contested is set when the policy forks, or when custodians announce a revision without the stewards. It is
	// cleared when the next revision is adopted.
	Contested bool `json:",omitzero"`
	// Hash of the last revision that was announced to take effect after a delay. Set only from rules version 9 on.
	Waiting statement.Hash `json:",omitzero"`

	Alerts []Alert            // sorted by id
	Due    []event.GrantAlert // alerts whose on_alert action is still to be carried out

	Requests   map[broker.RequestID]*Request // each request is kept for requestLife after it ends
	People     map[statement.Person]*baseline
	Leavers    []statement.Person `json:",omitempty"` // users whom a revision has removed; kept since rules version 8
	Roles      map[statement.RoleName]*roleUse
	Hosts      map[statement.HostName]*host
	Unreviewed map[string]*unreviewed // by the id of the grant, or of the break-glass or console session
	Drills     map[uint64]*series     // drills in progress, by the index of their first announcement
	Logins     map[string]drillLogin  // the break-glass sessions of drills, by session ID
	Today      map[string]int         // daily counters, such as those for the rules' thresholds
	// Alerts that several hosts share, keyed by the hash of rule and cause.
	Shared   map[string]sharedAlert        `json:",omitempty"`
	Subjects map[subject]statement.AlertID `json:",omitempty"` // the open alert about each subject; see repeats.go

	CustodiansSince statement.Time                        `json:",omitzero"`
	Drilled         map[statement.HostName]statement.Time `json:",omitempty"` // when each host last passed a drill
	// When findOverdueDrill last raised an alert, or first ran.
	DrillReminded statement.Time `json:",omitzero"`

	doc        *policy.Document
	difference DifferenceFunc
	// If the current event raises an alert of this rule, nobody has to acknowledge that alert; see observeRoutine.
	routine policy.AlertRule
	signOff SignOff // set while a review or a revision is observed
	// Maps the hash of an SSH host key to the hosts that have the key. It is nil until claimsOf builds it.
	keyClaims map[uint64][]statement.HostName
}

// DifferenceFunc is the type of policyfile.DifferenceForAlert, which describes the changes between two policies. It is
// passed in because clients import this package and must not depend on policyfile's YAML parser.
type DifferenceFunc func(old, new *policy.Document, byDanger bool) []string

// New returns a Detector that has seen no events.
func New(difference DifferenceFunc) *Detector {
	return &Detector{Requests: map[broker.RequestID]*Request{}, People: map[statement.Person]*baseline{},
		Roles: map[statement.RoleName]*roleUse{}, Hosts: map[statement.HostName]*host{},
		Unreviewed: map[string]*unreviewed{}, Drills: map[uint64]*series{}, Logins: map[string]drillLogin{},
		Today: map[string]int{}, doc: &policy.Document{}, difference: difference}
}

// Resume prepares a Detector for use after it was decoded from JSON.
func (d *Detector) Resume(difference DifferenceFunc) (err error) {
	d.difference = difference
	d.doc, err = policy.Parse(d.Policy)
	return err
}

// Document returns the policy in force.
func (d *Detector) Document() *policy.Document { return d.doc }

// isQuiet reports whether routine use should raise no alerts, which is so from rules version 7 on. Under older
// versions, the cluster may include brokers that run 0.3.0, which do raise those alerts. All brokers must raise the
// same alerts, or an acknowledgement would close a different alert on each.
func (d *Detector) isQuiet() bool { return d.Rules >= feature.QuietAlerts }

// Position returns an alert ID that marks how far the Detector has got. Every alert that is raised later has a greater
// ID.
func (d *Detector) Position() statement.AlertID {
	return statement.AlertID{Event: max(d.Events, 1) - 1, N: d.Raised}
}

// Observe applies the rules to the next event. It returns the event's summary, with the user and role of its request
// filled in.
func (d *Detector) Observe(e event.Event) summary.Event {
	row := summary.Of(e)
	// Restart the hourly checks at the first event, or if time has jumped back because a clock had been ahead.
	if d.Events == 0 || row.At.Add(hour) < d.Checked {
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
		d.observeFiled(filed, row.CommandAs)
	} else if r := d.Requests[row.Request]; r != nil {
		row.Person = r.Person
		row.Role = r.Role
		d.observeRequest(e, row.Request, r)
	}
	if reported, is := e.(*event.HostReported); is {
		d.observeReport(reported, row)
	}

	d.observeCodes(event.ChecksOf(e), statement.Person(row.Actor))
	d.signOff = d.signOffIn(e)
	next := revisionIn(e)
	d.routine = d.observeRoutine(e, next)
	d.observeDeployment(e, row, next)
	d.signOff = SignOff{}
	return row
}

// CountsFor reports whether a host report comes from one of the hosts that the request's grant covers.
func (d *Detector) CountsFor(report *event.HostReported, id broker.RequestID) bool {
	r := d.Requests[id]
	return r != nil && summary.GrantScope{RequestIndex: r.Index, Hosts: r.Hosts, Labels: r.Labels}.HasReporter(report,
		d.EnrolmentOf(report.Host))
}
