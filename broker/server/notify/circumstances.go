package notify

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// circumstances holds the details that a notification shows in addition to its event's summary.
type circumstances struct {
	created, expires statement.Time // when the request was created, and when it expires
	extends          string         // the grant that the request extends
	approvedBy       []statement.Person
	denial           string        // the reason that the approver gave for denying
	standIns         []policy.Name // the fallback approvers who may now decide
	passkey          string        // the passkey that signed the event's message, if the notification should mention it
}

// withCircumstances adds details from the request's other events to a message, such as who approved it. It ignores read
// errors, because the broker shuts down anyway if it cannot read its audit log.
func (q *queue) withCircumstances(m message) message {
	if m.CommandAs != "" {
		m.Command = "" // it may hold a secret, so only a SIEM export gets it
		m.Input = ""
	}
	isEmergency := m.Kind == summary.KindAlert && m.Detail == string(policy.EmergencyGrant)
	if (m.Kind == summary.KindAlert && !isEmergency) || m.ByHost() {
		return m
	}
	m.passkey = m.Passkey
	if m.Request == "" || (topics[m.Kind] == "" && m.passkey == "") {
		return m
	}

	events, _ := q.History.EventsIn[event.Event](m.Request)
	for _, e := range events {
		switch e := e.(type) {
		case *event.RequestFiled:
			r := summary.Body[statement.Request](e.Proof)
			if isEmergency {
				m.Why = r.Reason
				return m
			}
			m.created = r.Created
			m.expires = r.Expires
			m.extends = r.Extends
		case *event.DecisionFiled:
			if m.Kind == "GrantOpened" && !slices.Contains(m.approvedBy, e.Person) {
				m.approvedBy = append(m.approvedBy, e.Person)
			} else if m.Kind == "RequestDenied" && e.Verdict == statement.Deny {
				m.denial = summary.Reason(e)
			}
		}
	}
	return m
}
