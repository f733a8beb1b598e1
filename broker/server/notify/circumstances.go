package notify

import (
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// circumstances is what a message to people needs beyond its row.
type circumstances struct {
	created, expires statement.Time // of the request
	extends          string         // the grant that the request extends
	approvedBy       []statement.Person
	denial           string        // the reason of who denied
	standIns         []policy.Name // who may decide by this fallback
	passkey          string        // the row's Passkey, for a recipient who is told of its use
}

// withCircumstances reads a message's circumstances from the record. A log that cannot be read stops the broker.
func (q *queue) withCircumstances(m message) message {
	if m.Kind == summary.KindAlert || m.ByHost() {
		return m
	}
	m.passkey = m.Passkey
	if m.Request == "" || (topics[m.Kind] == "" && m.passkey == "") {
		return m
	}
	events, _ := history.EventsIn[event.Event](q.History, m.Request)
	for _, e := range events {
		switch e := e.(type) {
		case *event.RequestFiled:
			r := summary.Body[statement.Request](e.Proof)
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
