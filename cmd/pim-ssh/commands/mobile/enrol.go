package mobile

import (
	"cmp"
	"errors"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var errNoInvitation = broker.Refusef(broker.Missing, "", "this link has expired or was already used; run pim-ssh "+
	"account passkey add again")

// enrolView is the view that the QR code leads to.
type enrolView struct {
	Person statement.Person
	Action string
}

func (s *server) showEnrolment(w http.ResponseWriter, r *http.Request) {
	i := s.invitations.find(r.PathValue("code"))
	if i == nil {
		s.showProblem(w, "Create a passkey", errNoInvitation)
		return
	}
	s.show(w, "Create a passkey", "enrol", enrolView{i.person, r.URL.EscapedPath()})
}

func (s *server) draftEnrolment(_ http.ResponseWriter, r *http.Request) (reply, error) {
	i := s.invitations.find(r.PathValue("code"))
	if i == nil {
		return reply{}, errNoInvitation
	}
	return reply{Challenge: []byte(i.path), Person: i.person}, nil
}

// trialTicket is used to encrypt a new passkey's public key during enrolment. draftTrial sends the encrypted key to the
// browser, which passes it back to the enrol handler together with a test signature.
const trialTicket purpose[statement.Key] = "trial"

// trialDraft is what a new passkey signs. Its payload is not a valid message, so the signature authorises nothing.
func trialDraft(i *invitation) client.Draft {
	return client.Draft{Kind: statement.KindSession, Payload: []byte(i.path)}
}

// draftTrial receives a newly created passkey, and asks the browser to make a test signature with it, to check that it
// works.
func (s *server) draftTrial(_ http.ResponseWriter, r *http.Request) (reply, error) {
	i := s.invitations.find(r.PathValue("code"))
	if i == nil {
		return reply{}, errNoInvitation
	}
	page := s.chain.policy().Page
	key, id, err := parseCredential(field(r, "attestation"), page)
	if err := cmp.Or(err, checkCreation(field(r, "client"), page, i.path)); err != nil {
		return reply{}, unusablePasskey(err)
	}
	sealed, err := trialTicket.seal(s.sealer, key)
	return reply{Challenge: trialDraft(i).Challenge(), Ticket: sealed, Credential: id}, err
}

// enrol verifies a new passkey's test signature, and then sends the public key to the waiting pim-ssh account passkey add
// command.
func (s *server) enrol(w http.ResponseWriter, r *http.Request) (reply, error) {
	i := s.invitations.find(r.PathValue("code"))
	if i == nil {
		return reply{}, errNoInvitation
	}
	key, ok := trialTicket.open(s.sealer, r.PostFormValue("ticket"))
	if !ok {
		return reply{}, errNoTicket
	}

	// Verify the test signature with the same code that hosts use. That code accepts only keys in the policy, so give
	// it a made-up policy that lists the new key.
	listed := &policy.Document{Page: s.chain.policy().Page,
		People: map[statement.Person]policy.PersonEntry{i.person: {Passkeys: []statement.Key{key}}}}
	if _, err := client.WhoTapped(listed, trialDraft(i), tapOf(r)); err != nil {
		return reply{}, unusablePasskey(errors.New("its test signature failed verification, so hosts would reject its approvals"))
	}

	if !s.invitations.remove(i) {
		return reply{}, errNoInvitation
	}
	i.made <- key
	s.log.Info("created a passkey", "person", i.person, "key", key.Fingerprint(), "from", r.RemoteAddr)
	return reply{Fingerprint: key.Fingerprint()}, s.remember(w, i.person)
}

func unusablePasskey(cause error) error {
	return broker.Refusef(broker.Invalid, "", "cannot use this passkey: %w; delete it, and create one with your phone's "+
		"built-in passkey manager or on a security key", cause)
}
