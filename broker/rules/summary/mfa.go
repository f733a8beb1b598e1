package summary

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// MFA is the MFA that came with a request or an approval. The zero value means none.
type MFA struct {
	Method policy.FactorKind `json:"method"`
	// Proven is true if the user's or the identity provider's signature proves the method. It is false for TOTP,
	// which only brokers check, and for a message that was not verified.
	Proven  bool `json:"proven"`
	Passkey bool `json:"passkey,omitzero"` // the security key was a passkey
}

// RequiredMFA returns the MFA of a message that meets a role's requirement for this method.
func RequiredMFA(method policy.FactorKind) MFA {
	return MFA{Method: method, Proven: method != policy.NoFactor && method != policy.TOTP}
}

var mfaNames = map[policy.FactorKind]string{
	policy.NoFactor:         "none",
	policy.SecurityKey:      "security key",
	policy.SecurityKeyTouch: "security key (touch only)",
	policy.SignInFactor:     "SSO MFA",
}

// String describes the MFA in a few words.
func (m MFA) String() string {
	name := mfaNames[m.Method]
	if m.Passkey {
		name = "passkey"
	}
	switch {
	case m.Proven || m.Method == policy.NoFactor:
		return name
	case m.Method == policy.TOTP:
		return "TOTP (checked only by brokers)"
	}
	return name + " (unverified)"
}

// Approval is one signed approval of a request.
type Approval struct {
	Person statement.Person `json:"person"`
	At     statement.Time   `json:"at"` // the time that the approver signed
	MFA    MFA              `json:"mfa,omitzero"`
}

// ApprovalsText lists the approvals on one line, with times in the given format.
func (a *Access) ApprovalsText(format func(statement.Time) string) string {
	var all []string
	for _, one := range a.Approvals {
		all = append(all, fmt.Sprintf("%s at %s, MFA: %s", one.Person, format(one.At), one.MFA))
	}
	return strings.Join(all, "; ")
}

// MFALines names the MFA of the requester and of each approver. It is empty for a break-glass session.
func (a *Access) MFALines() (lines []string) {
	if a.RequestedAt != 0 {
		lines = append(lines, fmt.Sprint(a.Person, ": ", a.MFA))
	}
	for _, one := range a.Approvals {
		lines = append(lines, fmt.Sprint(one.Person, ": ", one.MFA))
	}
	return lines
}

// DistrustMFA marks all MFA of a request as unproven. Call it unless the request's signatures were verified.
func (a *Access) DistrustMFA() {
	a.MFA.Proven = false
	for i := range a.Approvals {
		a.Approvals[i].MFA.Proven = false
	}
}

// MFAOf returns the best MFA that came with an event's request or approval, even if the role did not require it. The
// row must come from Follower.Row. Like the rest of the row, the result is true only if the event passes verification.
func MFAOf(ev event.Event, row Event) MFA {
	if row.signed == nil {
		return MFA{}
	}
	doc := row.policy()
	proof, _ := event.ProofOf(ev)
	signer, login := listedSigner(doc, *row.signed, proof)

	factors := doc.Roles[row.Role].Factors
	required := factors.Approve
	if row.BeginsThread() {
		required = doc.As(login).RequestFactor(Body[statement.Request](proof))
	}

	// Within the role's "fresh" time, brokers accept a message without a code because they checked an earlier one.
	code := cmp.Or(event.ChecksOf(ev).Code, &broker.CodeCheck{Right: factors.Fresh > 0})

	switch {
	case policy.SecurityKey.ShownBy(signer):
		return MFA{Method: policy.SecurityKey, Proven: true, Passkey: signer.ByPasskey()}
	case login != nil && login.SecondFactor:
		return RequiredMFA(policy.SignInFactor)
	case required == policy.TOTP && code.Right:
		return RequiredMFA(policy.TOTP)
	case policy.SecurityKeyTouch.ShownBy(signer):
		return RequiredMFA(policy.SecurityKeyTouch)
	}
	return MFA{}
}

// policy returns the revision under which brokers accepted the row's request or approval. It is always one that stewards
// signed, and is never older than the one that the message names, whatever brokers have logged.
func (e Event) policy() *policy.Document {
	return e.chain.Until(max(e.adopted, e.signed.Policy.Revision)).Current()
}

// listedSigner returns a message's signer if the policy lists that key or passkey for the user, and its SSO login if it
// has one. Any software can claim to be a security key, so the claim of an unlisted key proves nothing.
func listedSigner(doc *policy.Document, head statement.Head, p statement.Proof) (statement.Signer, *policy.SignIn) {
	// The type of every security key and passkey starts with "sk-". Looking for it saves verifying most signatures.
	if head.SignIn.IsZero() && !bytes.Contains(bytes.Join(p.Signatures, nil), []byte("sk-")) {
		return statement.Signer{}, nil
	}
	o, err := statement.Open(p)
	if err != nil {
		return statement.Signer{}, nil
	}

	signer := o.Signers[0]
	login, _ := claims.ReadSignIn(doc, head, signer.Key) // nil unless the token fits the policy
	isListed := doc.ListsKey
	if signer.ByPasskey() {
		isListed = doc.ListsPasskey
	}
	if !isListed(head.Person, signer.Key) {
		return statement.Signer{}, login
	}
	return signer, login
}
