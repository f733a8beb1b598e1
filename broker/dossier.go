package broker

import "pim-ssh/broker/statement"

// EndedHow says how access was taken away before its window was over.
type EndedHow string

// The ways in which a request or grant can end early. Prove treats any other value as an end too.
const (
	EndedByReturn   EndedHow = "return"   // the holder gave the grant back
	EndedByRevoke   EndedHow = "revoke"   // another user or a new policy ended this grant, or the grant that this one extends
	EndedByWithdraw EndedHow = "withdraw" // the requester took the request back
	EndedByRestore  EndedHow = "restore"  // the request was pending when the brokers were restored from a backup
)

// Ended is a broker's unverified claim that a request or grant is over. It needs no signature, because it only takes access away.
type Ended struct {
	How EndedHow       `json:"how"`
	At  statement.Time `json:"at"`
}

// Dossier is what the manual calls a grant proof: the signed messages that prove a grant. It comes from a broker, and
// is untrusted until Prove accepts it. It has no fields for the grant's id, window or hosts, which are always computed
// from the signed bytes.
type Dossier struct {
	Request      statement.Proof   `json:"request"`
	Decisions    []statement.Proof `json:"decisions"`    // approvals and denials, in any order
	Certificates []statement.Proof `json:"certificates"` // the holder's signed requests to add another SSH key to the grant
	Ended        *Ended            `json:"ended"`        // nil unless the request or grant was ended early
}

// Stem returns the stem of the request. It verifies nothing.
func (d Dossier) Stem() Stem { return StemOf(d.Request.Hash()) }
