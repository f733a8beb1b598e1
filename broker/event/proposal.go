package event

import (
	"pim-ssh/broker/statement"
)

// RevisionProposed: a steward filed the next policy revision with too few signatures. It waits for the others, and
// gives nobody anything. From rules 6 on, like the two events below.
type RevisionProposed struct {
	Header   `json:",embed"`
	Revision uint64           `json:"revision"`
	Person   statement.Person `json:"person"`
	Until    statement.Time   `json:"until"` // it lapses then, without an event
	Proof    statement.Proof  `json:"proof"`
}

// RevisionSigned: the waiting revision got another signature, and still has too few. The last one is recorded as
// PolicyAdopted or PolicyAnnounced.
type RevisionSigned struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	Proof    statement.Proof `json:"proof"` // with all signatures so far
}

// RevisionDeclined: a steward ended the wait.
type RevisionDeclined struct {
	Header    `json:",embed"`
	Revision  uint64           `json:"revision"`
	Person    statement.Person `json:"person"`
	Withdrawn bool             `json:"withdrawn,omitzero"` // the person had proposed it
	Proof     statement.Proof  `json:"proof"`              // a denial that names the revision's hash
}
