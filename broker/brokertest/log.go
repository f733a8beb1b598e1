package brokertest

import (
	"cmp"
	"encoding/json/v2"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Log builds audit events without validating or signing them, to test code that only reads the audit log.
type Log struct {
	Now      statement.Time
	Policy   *policy.Document
	Events   []event.Event
	requests int
}

// NewLog returns a log that begins with the deployment's policy.
func (d *Deployment) NewLog(start statement.Time) *Log {
	l := &Log{Now: start, Policy: d.Chain.Current()}
	l.Add(&event.PolicyAdopted{Revision: 1, Proof: d.Chain.Proofs()[0]})
	return l
}

// Add stamps events with the log's time, and adds them.
func (l *Log) Add(events ...event.Event) {
	for _, e := range events {
		event.Stamp(e, uint64(len(l.Events)), l.Now)
		l.Events = append(l.Events, e)
	}
}

var noSignature = [][]byte{make([]byte, 190)} // a placeholder of the same length as a real signature

// Unsigned returns a proof whose signature is not valid.
func Unsigned(body statement.Body) statement.Proof {
	payload, err := json.Marshal(body)
	if err != nil {
		panic(err)
	}
	return statement.Proof{Payload: payload, Signatures: noSignature}
}

// AddRequest logs a request for one hour of access. It returns the resulting grant, which is not logged until the caller
// passes it to Open.
func (l *Log) AddRequest(person statement.Person, role statement.RoleName, host statement.HostName,
	source, why string) broker.Grant {
	return l.addRequest(person, role, host, source, why, statement.Command{})
}

// AddCommandRequest logs a request for a single command. It returns the resulting grant, which the caller may pass to Open.
func (l *Log) AddCommandRequest(person statement.Person, role statement.RoleName, host statement.HostName, source string,
	command statement.Command) broker.Grant {
	g := l.addRequest(person, role, host, source, "work", command)
	g.Accounts = []statement.Account{command.Account}
	g.Command = command.Text
	return g
}

func (l *Log) addRequest(person statement.Person, role statement.RoleName, host statement.HostName, source, why string,
	command statement.Command) broker.Grant {
	l.requests++
	hosts := []statement.HostName{host}
	proof := Unsigned(statement.Request{Created: l.Now, Person: person, Nonce: strconv.Itoa(l.requests), Role: role,
		Policy: statement.PolicyRef{Revision: l.Policy.Revision},
		Hosts:  hosts, Duration: 3600, Reason: why, Command: command})
	stem := broker.StemOf(proof.Hash())
	l.Add(&event.RequestFiled{Request: stem.Request(), Person: person, Role: role, Proof: proof,
		Checks: broker.ProposerChecks{Source: source}})
	return broker.Grant{ID: stem.Grant(), Stem: stem, Request: proof.Hash(), Person: person,
		Account: statement.Account(person), Role: role, Hosts: hosts}
}

// Open logs an approval from each approver, and then opens the grant for an hour. Without approvers, the grant is
// marked as one that raises an alert.
func (l *Log) Open(g broker.Grant, approvers ...statement.Person) {
	for _, by := range approvers {
		l.Add(&event.DecisionFiled{Request: g.Stem.Request(), Person: by, Verdict: statement.Approve,
			Proof: Unsigned(statement.Decision{Created: l.Now, Request: g.Request})})
	}
	g.From = l.Now
	g.Until = l.Now + 3600
	g.Alarm = len(approvers) == 0
	l.Add(&event.RequestApproved{Request: g.Stem.Request()}, &event.GrantOpened{By: g.Request, Grant: g})
}

// Report adds a host's report.
func (l *Log) Report(host statement.HostName, r statement.Report) {
	r.Host = host
	r.Created = cmp.Or(r.Created, l.Now)
	l.Add(&event.HostReported{Host: host, Proof: Unsigned(r)})
}

// AddTOTPAttempt adds an event that records a right or wrong TOTP code from a user.
func (l *Log) AddTOTPAttempt(person statement.Person, right bool) {
	l.Add(&event.StatementRefused{Person: person, Statement: statement.KindRequest, Why: broker.Reason{Text: "code"},
		Checks: broker.ProposerChecks{Code: &broker.CodeCheck{Right: right}}, Proof: Unsigned(statement.Request{})})
}
