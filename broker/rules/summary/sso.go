package summary

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"fmt"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// SignIn is the SSO identity of the user who signed an event's message. The user's name is not enough, because the
// identity provider can reassign it.
type SignIn struct {
	Issuer statement.IssuerName `json:"issuer"`
	// Subject is the user's permanent ID at the identity provider. It is empty if the token no longer matches the
	// policy's SSO settings.
	Subject string `json:"subject,omitzero"`
	// ProvidersWord is true if only the identity provider vouches for the signing key, because the policy does not list
	// that key.
	ProvidersWord bool `json:"providers_word"`

	read *policy.SignIn // the token's claims; nil if Subject is empty
}

// SignInOf returns the SSO identity in an event's signed message, or nil if it has none. It does not verify the token.
// Reading the token needs a policy's SSO settings, so it calls policyFor with the revision that the message names.
func SignInOf(ev event.Event, policyFor func(revision uint64) *policy.Document) *SignIn {
	proof, signed := event.ProofOf(ev)
	// Most messages have no SSO token, so search for the field's name before paying for decoding. JSON can also spell
	// that name with \u escapes, so a payload with any such escape must be decoded too.
	mayHave := bytes.Contains(proof.Payload, []byte(`"sign_in"`)) || bytes.Contains(proof.Payload, []byte(`\u`))
	var head statement.Head
	if !signed || !mayHave || json.Unmarshal(proof.Payload, &head) != nil || head.SignIn.IsZero() {
		return nil
	}

	s := &SignIn{Issuer: head.SignIn.Issuer, ProvidersWord: true}
	opened, err := statement.Open(proof)
	if err != nil {
		return s
	}

	doc := policyFor(head.Policy.Revision)
	key := opened.Signers[0].Key
	s.ProvidersWord = !doc.ListsKey(head.Person, key)
	if read, err := claims.ReadSignIn(doc, head, key); err == nil {
		s.Subject = read.Subject
		s.read = read
	}
	return s
}

// Claims returns the token's claims, or nil if s is nil or they could not be read.
func (s *SignIn) Claims() *policy.SignIn { return cmp.Or(s, &SignIn{}).read }

// Text describes the SSO login for display.
func (s *SignIn) Text() string {
	as := ""
	key := "with a key listed in the policy"
	if s.Subject != "" {
		as = fmt.Sprintf(" as subject %q", s.Subject)
	}
	if s.ProvidersWord {
		key = "verified only by the identity provider"
	}
	return fmt.Sprintf("logged in with SSO at %s%s, %s", s.Issuer, as, key)
}

// WithSignIn returns the row with its signer's SSO identity set to s, which may be nil.
func (e Event) WithSignIn(s *SignIn) Event {
	e.SignIn = s
	if s != nil && e.Kind == "RequestFiled" {
		e.requester = s.read
	}
	return e
}

// Asker returns the SSO claims of the requester, or nil if the row's request has none.
func (e Event) Asker() *policy.SignIn { return e.requester }
