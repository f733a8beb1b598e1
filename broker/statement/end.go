package statement

import (
	"errors"
	"fmt"
)

// How is the way in which a user ends a request or a grant.
type How string

// All valid values of How.
const (
	Withdraw How = "withdraw" // the requester withdraws a pending request
	Return   How = "return"   // the holder returns a grant
	Revoke   How = "revoke"   // somebody else revokes a grant
)

// End ends access. It names exactly one of Request and Grant.
type End struct {
	Head    `json:",embed"`
	Request string `json:"request,omitzero"` // the full request ID; set for Withdraw
	Grant   string `json:"grant,omitzero"`   // the full grant ID; set for Return and Revoke
	How     How    `json:"how"`
	Reason  string `json:"reason,omitzero"`
}

func (End) kind() Kind { return KindEnd }

func (e End) check() error {
	if err := firstError(e.Head.check(KindEnd, byPerson), checkReason(e.Reason, false)); err != nil {
		return err
	}

	switch e.How {
	case Withdraw:
		if e.Grant != "" {
			return errors.New("withdraw applies to a request, not to a grant")
		}
		return checkID("request", e.Request, "r-")
	case Return, Revoke:
		if e.Request != "" {
			return fmt.Errorf("%s applies to a grant, not to a request", e.How)
		}
		return checkID("grant", e.Grant, "g-")
	default:
		return fmt.Errorf("how %.20q: expected withdraw, return or revoke", e.How)
	}
}

func (e End) checkSigners(signers []Signer) error {
	if e.How != Revoke && signers[0].ByPasskey() {
		return errNotByPasskey
	}
	return nil
}

func (e End) clone() Body { return e }
