package storage

import (
	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Tombstone records that the grant of one request is over: it opens nothing on this host again, whatever brokers show
// later. When it is deleted, Forgotten takes its place.
type Tombstone struct {
	How EndedHow       `json:"how"`
	At  statement.Time `json:"at"`
	// Span decides when the tombstone expires. Files of 0.2.0 have none, and get the widest when they are read.
	Span broker.RequestSpan `json:"span,omitzero"`
}

// EndedHow is how a grant ended: one of the ways that brokers know, or "lapse" when its window was over.
type EndedHow string

// The ways in which the host itself ends a grant.
const (
	EndedByLapse  EndedHow = "lapse" // its window is over
	EndedByRevoke          = EndedHow(broker.EndedByRevoke)
)

// HowEnded converts a broker's text for how access ended to a known way, because the text appears on terminals, in
// reports and in the journal. An unknown one still ends the grant, as a revocation.
func HowEnded(how broker.EndedHow) EndedHow {
	switch how {
	case broker.EndedByReturn, broker.EndedByRevoke, broker.EndedByWithdraw, broker.EndedByRestore:
		return EndedHow(how)
	default:
		return EndedByRevoke
	}
}

// PastTense returns the past tense, for messages: "revoked". It is the Why of a signed report of a grant's end,
// so these words must not change.
func (how EndedHow) PastTense() string {
	switch how {
	case EndedByLapse:
		return "lapsed"
	case EndedHow(broker.EndedByReturn):
		return "returned"
	case EndedByRevoke:
		return "revoked"
	default:
		return string(how)
	}
}
