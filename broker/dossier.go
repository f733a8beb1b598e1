package broker

import "pim-ssh/broker/statement"

// EndedHow says how access was taken away before its window was over.
type EndedHow string

// The ways to end. Prove treats any other value as an end too.
const (
	EndedByReturn   EndedHow = "return"   // the holder gave the grant back
	EndedByRevoke   EndedHow = "revoke"   // somebody else or a new policy ended it, or the grant that it extends
	EndedByWithdraw EndedHow = "withdraw" // the requester took the request back
	EndedByRestore  EndedHow = "restore"  // the request was pending when the brokers were restored from a backup
)

// Ended is a broker's claim that a request or grant is over. It needs no signature, because it only takes access away.
type Ended struct {
	How EndedHow       `json:"how"`
	At  statement.Time `json:"at"`
}

// Dossier is a grant with the statements that prove it. Its id, window and hosts are computed from them and never
// stored.
type Dossier struct {
	Request      statement.Proof   `json:"request"`
	Decisions    []statement.Proof `json:"decisions"`    // in the order filed; the order has no meaning
	Certificates []statement.Proof `json:"certificates"` // by the holder, each for one more key
	Ended        *Ended            `json:"ended"`        // null while nothing ended it
}

// Stem returns the stem that the request's bytes give.
func (d Dossier) Stem() Stem { return StemOf(d.Request.Hash()) }
