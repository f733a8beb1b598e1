package summary

import (
	"cmp"
	"encoding/json/v2"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// KindAlert is the kind of a row that is an alert rather than an audit log event.
const KindAlert broker.EventKind = "Alert"

// Event is the flat summary, or "row", of one audit log event or alert. Its JSON is a released format.
type Event struct {
	// ID is the event index, "INDEX.POSITION" for a report in a batch, or an alert's ID.
	ID       string               `json:"id"`
	Index    uint64               `json:"index"`
	At       statement.Time       `json:"at"` // when the brokers logged the event
	Kind     broker.EventKind     `json:"kind"`
	Detail   string               `json:"detail,omitzero"` // a report's kind, a verdict, or an alert's rule
	Severity policy.Severity      `json:"severity"`
	Actor    string               `json:"actor,omitzero"`  // the user or host that acted
	Person   statement.Person     `json:"person,omitzero"` // the user whom the event is about
	Role     statement.RoleName   `json:"role,omitzero"`
	Hosts    []statement.HostName `json:"hosts,omitempty"`
	Labels   map[string]string    `json:"labels,omitempty"` // set for a request by label
	Request  broker.RequestID     `json:"request,omitzero"`
	Duration statement.Seconds    `json:"duration,omitzero"`
	Ticket   string               `json:"ticket,omitzero"`
	Source   string               `json:"source,omitzero"` // the sender's IP address, as seen by the leader
	What     string               `json:"what"`
	Why      string               `json:"why,omitzero"`
	Next     string               `json:"next,omitzero"`    // a suggested next command
	SignIn   *SignIn              `json:"sign_in,omitzero"` // the SSO identity of Actor; see WithSignIn

	Happened statement.Time `json:"happened,omitzero"` // when the event happened; see Event.When
	// Custodians is set for a break-glass session. The first custodian is also in the Person field.
	Custodians []statement.Person `json:"custodians,omitempty"`
	Entry      string             `json:"entry,omitzero"`   // ID of a break-glass or console session: e-N@HOST
	Account    statement.Account  `json:"account,omitzero"` // host reports only
	Command    string             `json:"command,omitzero"` // from a host's report, or a signed request for one command
	Passkey    string             `json:"passkey,omitzero"` // fingerprint of Actor's passkey, if one signed
	Drill      bool               `json:"-"`                // true for an alert raised by an announced test of break-glass access
	Routine    bool               `json:"-"`                // true for an alert that nobody has to acknowledge

	// CommandAs is set in the rows about a request for one command, and names the command's account.
	CommandAs  statement.Account `json:"command_as,omitzero"`
	Input      string            `json:"-"`                    // the command's input, in the row of its request; too long for a SIEM
	ExitStatus *int              `json:"exit_status,omitzero"` // see ExitOf

	requested uint64 // the policy revision under which the request was signed
	requester *policy.SignIn
	signed    *statement.Head   // the header of a request or an approval; nil for any other event
	chain     policy.Chain      // set by Follower.Row
	adopted   uint64            // the policy revision in force, according to brokers; zero if unknown
	report    *statement.Report // nil unless a host reported
	missed    uint64            // how many of the host's reports before this one never arrived
	place     int
}

// Of returns the row for an event. Use WithRequest to add the details of the event's request. A batch of reports
// becomes a single row, which Each expands.
func Of(ev event.Event) Event {
	head := ev.Head()
	row := Event{ID: strconv.FormatUint(head.Index, 10), Index: head.Index, At: head.At, Kind: head.Kind,
		Severity: policy.Info, Source: event.ChecksOf(ev).Source, Happened: head.At}
	row.setSubject(SubjectOf(ev))
	if reported, is := ev.(*event.HostReported); is {
		row.addReport(reported)
		return row
	}

	row.What = describe(ev, &row)
	if proof, signed := event.ProofOf(ev); signed {
		if signer := event.PasskeyOf(proof); signer.ByPasskey() {
			row.Passkey = signer.Key.Fingerprint()
		}
	}
	return row
}

func (e *Event) setSubject(s Subject) {
	e.Actor = s.Actor()
	e.Person = s.Person
	e.Entry = s.BreakglassID
	if s.Host != "" {
		e.Hosts = []statement.HostName{s.Host}
	}
	if s.Stem != "" {
		e.Request = s.Stem.Request()
	}
}

// addReport fills in the row from a host report. It decodes the report only once, because a batch can be large.
func (e *Event) addReport(reported *event.HostReported) {
	e.missed = reported.Missed
	r, isRead := statement.Remembered(reported.Proof).(statement.Report)
	if !isRead && statement.DecodeStrict(reported.Proof.Payload, &r) != nil {
		e.setReport(Body[statement.Report](reported.Proof))
		e.What = "sent an unreadable report"
		e.Why = ""
		e.report.Batch = nil
		return
	}
	e.setReport(r)
	if e.grant() != "" {
		e.Request = e.grant().Request()
	}
}

// grant returns the ID of the grant in the row's host report, without its "g-" prefix, or "" if there is none.
func (e Event) grant() broker.Stem {
	if stem, is := strings.CutPrefix(e.report.Grant, "g-"); is {
		return broker.Stem(stem)
	}
	return ""
}

// Report returns what a host reported; the zero report for any other row.
func (e Event) Report() statement.Report { return *cmp.Or(e.report, &statement.Report{}) }

func (e *Event) setReport(r statement.Report) {
	e.report = &r
	e.Detail = string(r.What)
	e.What = describeReport(r, e.missed)
	e.Happened = cmp.Or(r.At, e.At)
	e.Account = r.Account
	e.Command = r.Command
	e.ExitStatus = ExitOf(r)

	if r.What == statement.SessionRefused {
		e.Why = r.Why
	}
	if r.Grant == "" && strings.HasPrefix(r.Session, "e-") {
		e.Entry = BreakglassID(r.Session, statement.HostName(e.Actor))
	}
	if r.Asked != nil {
		e.Role = r.Asked.Role
	}
	for _, custodian := range r.Custodians() {
		e.Custodians = append(e.Custodians, statement.Person(custodian.Name))
		e.Person = e.Custodians[0]
	}
}

// When returns the time at which the event happened. For a host report this is by the host's clock, and can be days
// before At, because a host queues its reports while it cannot reach a broker.
func (e Event) When() statement.Time { return cmp.Or(e.Happened, e.At) }

// Thread returns the ID of the request or break-glass session that the event names, or "".
func (e Event) Thread() string {
	// For a host's report, derive the request ID from the grant that it names. e.Request may be empty, because
	// WithoutGrant clears it if that grant does not cover the host.
	if e.report != nil && e.report.Grant != "" {
		return string(broker.GrantID(e.report.Grant).Stem().Request())
	}
	return cmp.Or(string(e.Request), e.Entry)
}

// BeginsThread reports whether the event is the first of a request or a break-glass session.
func (e Event) BeginsThread() bool {
	return e.Kind == "RequestFiled" || (e.report != nil && e.report.What == statement.HostEntered)
}

// Scope returns the hosts of the row, or its labels.
func (e Event) Scope() []string { return Scope(e.Hosts, e.Labels) }

// WithRequest returns e with its missing user, role, hosts and requester's SSO claims filled in. They come from filed,
// the row that began the same request or break-glass session.
func (e Event) WithRequest(filed Event) Event {
	e.Person = cmp.Or(e.Person, filed.Person)
	e.Role = cmp.Or(e.Role, filed.Role)
	e.requester = cmp.Or(e.requester, filed.requester)
	e.requested = filed.requested
	e.CommandAs = filed.CommandAs
	if len(e.Custodians) == 0 {
		e.Custodians = filed.Custodians
	}
	if len(e.Hosts) == 0 {
		e.Hosts = filed.Hosts
		e.Labels = filed.Labels
	}
	return e
}

// WithoutGrant detaches a host's report from the grant that it names. Call it if that grant does not cover the host.
// The returned row mentions the mismatch in its text, and has no request ID.
func (e Event) WithoutGrant() Event {
	e.What = "is not covered by " + string(e.Request.Stem().Grant()) + ", but reported: " + e.What
	e.Request = ""
	return e
}

// People returns who acted and whom the event is about.
func (e Event) People() []statement.Person {
	people := e.About()
	if actor := statement.Person(e.Actor); actor != "" && !e.ByHost() {
		people = lists.AppendNew(people, actor)
	}
	return people
}

// About returns the users whom the event is about: one user, the custodians of a break-glass session, or nobody.
func (e Event) About() []statement.Person {
	if len(e.Custodians) == 0 && e.Person != "" {
		return []statement.Person{e.Person}
	}
	return slices.Clone(e.Custodians)
}

// ByHost reports whether Actor is a host.
func (e Event) ByHost() bool {
	return e.Kind == "HostReported" || e.Kind == "HostEnrolled" || e.Kind == "HostRenewed" ||
		((e.Kind == "StatementRefused" || e.Kind == "BudgetSpent" || e.Kind == "RefusalsSummed") && e.Person == "")
}

// Sentence says who did what.
func (e Event) Sentence() string {
	what := e.What
	switch {
	case e.Kind == "StatementRefused":
		what = "was " + what
	case e.Kind == "DecisionFiled" && what == string(statement.Approve):
		what = "approved"
	case e.Kind == "DecisionFiled" && what == string(statement.Deny):
		what = "denied"
	}
	return strings.TrimSpace(e.Actor + " " + what + e.ByPasskey())
}

// ByPasskey returns a suffix for e.What if a passkey signed the event, and otherwise "".
func (e Event) ByPasskey() string {
	switch {
	case e.Passkey == "":
		return ""
	// For a refused message, e.What ends with the reason for the refusal. Use parentheses, so that "by passkey" does
	// not read as part of that reason.
	case e.Kind == "StatementRefused":
		return " (signed by passkey)"
	}
	return " by passkey"
}

// Body decodes a signed message from the audit log. It returns no error, because the brokers validated the message
// before logging it.
func Body[B statement.Body](proof statement.Proof) (body B) {
	if known, is := statement.Remembered(proof).(B); is {
		return known
	}
	_ = json.Unmarshal(proof.Payload, &body)
	return body
}

// Some lists the first five names, and counts the rest.
func Some[T ~string](names []T, separator string) string {
	const shown = 5
	if len(names) <= shown {
		return text.Join(names, separator)
	}
	return text.Join(names[:shown], separator) + " and " + strconv.Itoa(len(names)-shown) + " more"
}
