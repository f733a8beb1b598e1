package event

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// HostRenewed: a host of a pool enrolled again with the identity that it had. It stays the same host.
type HostRenewed struct {
	Header   `json:",embed"`
	Host     statement.HostName    `json:"host"`
	Returned bool                  `json:"returned,omitzero"` // it had been dropped
	Checks   broker.ProposerChecks `json:"judged,omitzero"`
	Proof    statement.Proof       `json:"proof"`
}

// HostDropped: a host of a pool left the list without an operator. Its name is free again.
type HostDropped struct {
	Header   `json:",embed"`
	PoolHost `json:",embed"`
	Pool     statement.PoolName `json:"pool"`
	// why a new policy revision no longer admits it; none if it was silent, for which there is only the leader's word
	Why broker.Reason `json:"why,omitzero"`
}

// PoolHost names one machine of a pool. Another may have the name before or after it.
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

// JoinsOrLeaves is ChangesEnrolment without the renewals of hosts that had not left. Indexes list these events for each
// host, so the result must never change for a released kind of event.
func JoinsOrLeaves(e Event) bool {
	if renewed, is := e.(*HostRenewed); is {
		return renewed.Returned
	}
	return ChangesEnrolment(e)
}
