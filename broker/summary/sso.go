package summary

import (
	"bytes"
	"fmt"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/event"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// SignIn says who the signer of an event's statement is at their provider, which can give a name to somebody else.
type SignIn struct {
	Issuer        statement.IssuerName `json:"issuer"`
	Subject       string               `json:"subject,omitzero"` // "" if the policy can no longer read the token
	ProvidersWord bool                 `json:"providers_word"`   // the policy does not list the key that signed

	read *policy.SignIn // nil without a Subject
}

// SignInOf returns the sign-in of an event's statement; nil if it has none. It does not verify the token. policyFor
// gets the revision that the statement names, and returns the policy by which to read the token.
func SignInOf(ev event.Event, policyFor func(revision uint64) *policy.Document) *SignIn {
	proof, signed := event.ProofOf(ev)
	// Most statements have none, and need no decoding for that. JSON can spell a name otherwise only with \u.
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

// Claims returns what the token says, and nil if it could not be read.
func (s *SignIn) Claims() *policy.SignIn { return s.read }

// Text describes the sign-in.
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

// WithSignIn returns the row with the sign-in of its own statement, which may be nil.
func (e Event) WithSignIn(s *SignIn) Event {
	e.SignIn = s
	if s != nil && e.Kind == "RequestFiled" {
		e.asker = s.read
	}
	return e
}

// Asker returns the sign-in of the row's request; nil if it has none.
func (e Event) Asker() *policy.SignIn { return e.asker }
