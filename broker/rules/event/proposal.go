package event

import (
	"pim-ssh/broker/statement"
)

// RevisionProposed records that a steward submitted the next policy revision for the other stewards to sign. It has no
// effect until enough of them have. This event and the next two need rules version 6.
type RevisionProposed struct {
	Header   `json:",embed"`
	Revision uint64           `json:"revision"`
	Person   statement.Person `json:"person"`
	Until    statement.Time   `json:"until"` // when the proposal expires; the expiry itself is not logged
	Proof    statement.Proof  `json:"proof"`
}

// RevisionSigned records a further signature on a proposed revision that still needs more. The final signature is
// logged as PolicyAdopted or PolicyAnnounced instead.
type RevisionSigned struct {
	Header   `json:",embed"`
	Revision uint64          `json:"revision"`
	Proof    statement.Proof `json:"proof"` // the revision, with all signatures so far
}

// RevisionDeclined records that a steward rejected or withdrew the proposed revision.
type RevisionDeclined struct {
	Header    `json:",embed"`
	Revision  uint64           `json:"revision"`
	Person    statement.Person `json:"person"`
	Withdrawn bool             `json:"withdrawn,omitzero"` // Person is the steward who proposed the revision
	Proof     statement.Proof  `json:"proof"`              // the steward's signed denial, with the revision's hash
}
