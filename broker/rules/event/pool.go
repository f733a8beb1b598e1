package event

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// HostRenewed records that a pool host enrolled again with the same identity key. It remains the same host.
type HostRenewed struct {
	Header   `json:",embed"`
	Host     statement.HostName    `json:"host"`
	Returned bool                  `json:"returned,omitzero"` // the host had been dropped from its pool
	Checks   broker.ProposerChecks `json:"judged,omitzero"`
	Proof    statement.Proof       `json:"proof"`
}

// HostDropped records that a pool host was removed automatically. Its name can be reused.
type HostDropped struct {
	Header   `json:",embed"`
	PoolHost `json:",embed"`
	Pool     statement.PoolName `json:"pool"`
	// Why explains why a new policy revision no longer admits the host. It is empty if the host was dropped for being
	// out of contact, which only the leader can tell.
	Why broker.Reason `json:"why,omitzero"`
}

// PoolHost identifies one host of a pool. The name alone is not enough, because names are reused.
type PoolHost struct {
	Host     statement.HostName `json:"host"`
	Identity statement.Key      `json:"identity"`
}

// ChangesEnrolment reports whether a host joins, renews its enrolment or leaves in an event.
func ChangesEnrolment(e Event) bool {
	switch e.(type) {
	case *HostEnrolled, *HostRenewed, *HostRemoved, *HostDropped:
		return true
	}
	return false
}

// JoinsOrLeaves reports whether the event adds a host to the deployment or takes one out. Unlike ChangesEnrolment, it
// is false if a host that is still enrolled just renews its enrolment.
//
// The result must never change for a released kind of event, because the audit log's indexes already list these events
// for each host.
func JoinsOrLeaves(e Event) bool {
	if renewed, is := e.(*HostRenewed); is {
		return renewed.Returned
	}
	return ChangesEnrolment(e)
}
