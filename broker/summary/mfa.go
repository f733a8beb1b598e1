package summary

import (
	"bytes"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// MFA is the MFA that came with a request or an approval. The zero value means none.
type MFA struct {
	Method policy.FactorKind `json:"method"`
	// Proven is true if the user's or the identity provider's signature proves the method. Otherwise only brokers
	// checked it.
	Proven bool `json:"proven"`
}

// RequiredMFA returns the MFA of a message that meets a role's requirement for this method.
func RequiredMFA(method policy.FactorKind) MFA {
	return MFA{Method: method, Proven: method != policy.NoFactor && method != policy.TOTP}
}

// String describes the MFA in a few words.
func (m MFA) String() string {
	switch m.Method {
	case policy.NoFactor:
		return "none"
	case policy.SecurityKey:
		return "security key"
	case policy.SecurityKeyTouch:
		return "security key (touch only)"
	case policy.SignInFactor:
		return "SSO MFA"
	case policy.TOTP:
		return "TOTP (checked only by brokers)"
	}
	return string(m.Method)
}

// Approval is one signed approval of a request.
type Approval struct {
	Person statement.Person `json:"person"`
	At     statement.Time   `json:"at"` // the time that the approver signed
	MFA    MFA              `json:"mfa,omitzero"`
}

// MFAOf returns the best MFA that came with an event's request or approval, even if the role did not require it. The
// row must come from Follower.Row. Like the rest of the row, the result is true only if the event passes verification.
func MFAOf(ev event.Event, row Event) MFA {
	if row.Kind != "RequestFiled" && (row.Kind != "DecisionFiled" || row.Detail != string(statement.Approve)) {
		return MFA{}
	}
	doc := row.inForce.Current()
	proof, _ := event.ProofOf(ev)
	signer := listedSecurityKey(doc, statement.Person(row.Actor), proof)
	var login *policy.SignIn
	if row.SignIn != nil {
		login = row.SignIn.read
	}

	required := doc.Roles[row.Role].Factors.Approve
	if row.BeginsThread() {
		required = doc.As(login).RequestFactor(Body[statement.Request](proof))
	}
	// Within the role's "fresh" time, brokers accept a message without a code because they checked an earlier one.
	code := event.ChecksOf(ev).Code
	hasCode := (code != nil && code.Right) || (code == nil && doc.Roles[row.Role].Factors.Fresh > 0)

	switch {
	case policy.SecurityKey.ShownBy(signer):
		return RequiredMFA(policy.SecurityKey)
	case login != nil && login.SecondFactor:
		return RequiredMFA(policy.SignInFactor)
	case required == policy.TOTP && hasCode:
		return RequiredMFA(policy.TOTP)
	case policy.SecurityKeyTouch.ShownBy(signer):
		return RequiredMFA(policy.SecurityKeyTouch)
	}
	return MFA{}
}

// listedSecurityKey returns a message's signer if that is a security key or passkey that the policy lists for the user.
// Any software can claim to be a security key, so the claim of a key that the stewards have not listed proves nothing.
func listedSecurityKey(doc *policy.Document, user statement.Person, p statement.Proof) statement.Signer {
	// The name of every such key's type starts with "sk-". Looking for it saves verifying all other signatures.
	if len(p.Signatures) == 0 || !bytes.Contains(p.Signatures[0], []byte("sk-")) {
		return statement.Signer{}
	}
	o, err := statement.Open(p)
	if err != nil || !(doc.ListsKey(user, o.Signers[0].Key) || doc.ListsPasskey(user, o.Signers[0].Key)) {
		return statement.Signer{}
	}
	return o.Signers[0]
}
