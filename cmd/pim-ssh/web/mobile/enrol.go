package mobile

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"net/http"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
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

// enrol hands a new passkey to the command that waits for it.
func (s *server) enrol(w http.ResponseWriter, r *http.Request) (reply, error) {
	i := s.invitations.find(r.PathValue("code"))
	if i == nil {
		return reply{}, errNoInvitation
	}
	made := credential{field(r, "authenticator"), field(r, "client"), field(r, "key")}
	key, err := made.passkey(s.chain.policy().Page, []byte(i.path))
	if err != nil {
		return reply{}, broker.Refusef(broker.Invalid, "", "cannot use this passkey: %w", err)
	}
	if !s.invitations.remove(i) {
		return reply{}, errNoInvitation
	}
	i.made <- key
	s.log.Info("created a passkey", "person", i.person, "key", key.Fingerprint(), "from", r.RemoteAddr)
	return reply{Fingerprint: key.Fingerprint()}, s.remember(w, i.person)
}

// credential is what navigator.credentials.create returns. There is no attestation, so nothing in it is signed: the
// checks only keep a passkey that could never sign from reaching the stewards.
type credential struct {
	authenticatorData, clientData []byte
	publicKey                     []byte // PKIX
}

// presentAndVerified are the flags of authenticator data that every passkey's signature must have.
const presentAndVerified = 0x01 | 0x04

// passkey returns the credential's key as a policy lists it.
func (c credential) passkey(page policy.Page, challenge []byte) (statement.Key, error) {
	var browser struct {
		Type      string      `json:"type"`
		Challenge string      `json:"challenge"`
		Origin    policy.Page `json:"origin"`
	}
	party := sha256.Sum256([]byte(page.Host()))
	state, forPage := bytes.CutPrefix(c.authenticatorData, party[:])
	parsed, _ := x509.ParsePKIXPublicKey(c.publicKey)
	public, isECDSA := parsed.(*ecdsa.PublicKey)
	switch {
	case json.Unmarshal(c.clientData, &browser) != nil || browser.Type != "webauthn.create" ||
		browser.Challenge != base64.RawURLEncoding.EncodeToString(challenge):
		return "", errors.New("it was not created for this link")
	case browser.Origin != page || !forPage:
		return "", errors.New("it was created for a different site")
	case len(state) == 0 || state[0]&presentAndVerified != presentAndVerified:
		return "", errors.New("it does not verify the user with a PIN, face or fingerprint")
	case !isECDSA || public.Curve != elliptic.P256():
		return "", errors.New("it is not an ES256 key")
	}
	point, err := public.Bytes()
	if err != nil {
		return "", err
	}
	wire := ssh.Marshal(struct {
		Type, Curve string
		Point       []byte
		Application string
	}{ssh.KeyAlgoSKECDSA256, "nistp256", point, page.Host()})
	return statement.ParsePasskey(ssh.KeyAlgoSKECDSA256 + " " + base64.StdEncoding.EncodeToString(wire))
}
