package server

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const hintSign = "let pim-ssh sign the read: pim-ssh whoami"

// signedRead is a read whose signatures hold. Whether its signer is a person of the current policy depends on the
// state: see reader.
type signedRead struct {
	read    statement.Opened
	body    statement.Read
	session *statement.Opened // nil when the person's own key signed the read
}

// openRead opens the proofs in a request's headers and checks that they are for this request.
func (s *Server) openRead(r *http.Request) (signedRead, error) {
	opened, err := s.proofIn(r, api.HeaderProof)
	if err != nil {
		return signedRead{}, err
	}
	if opened == nil {
		return signedRead{}, broker.Refusef(broker.Denied, hintSign, "this request needs a %s header", api.HeaderProof)
	}
	read, isRead := opened.Body.(statement.Read)
	if !isRead {
		return signedRead{}, broker.Refusef(broker.Denied, hintSign, "%s carries a %s statement, not a read",
			api.HeaderProof, opened.Body.Header().Kind)
	}
	empty := sha256.Sum256(nil)
	if read.Method != r.Method || read.PathAndQuery != r.RequestURI || !bytes.Equal(read.BodySHA256[:], empty[:]) {
		return signedRead{}, broker.Refusef(broker.Denied, hintSign, "the read was signed for %.20q %.200q",
			read.Method, read.PathAndQuery)
	}
	session, err := s.proofIn(r, api.HeaderSession)
	return signedRead{read: *opened, body: read, session: session}, err
}

// proofIn opens the proof in a header, or returns nil when the header is absent.
func (s *Server) proofIn(r *http.Request, header string) (*statement.Opened, error) {
	values := r.Header.Values(header)
	if len(values) == 0 {
		return nil, nil
	}
	opened, err := openHeader(values)
	if err != nil {
		s.malformed.Add(1)
		return nil, broker.Refusef(broker.Invalid, hintSign, "%s: %w", header, err)
	}
	return opened, nil
}

func openHeader(values []string) (*statement.Opened, error) {
	if len(values) > 1 || base64.StdEncoding.DecodedLen(len(values[0])) > api.MaxHeaderProof+2 {
		return nil, broker.Refusef(broker.Invalid, "", "want one header of at most %d bytes", api.MaxHeaderProof)
	}
	data, err := base64.StdEncoding.Strict().DecodeString(values[0])
	if err != nil {
		return nil, err
	}
	proof, err := statement.ParseProof(data)
	if err != nil {
		return nil, err
	}
	opened, err := statement.Open(proof)
	return &opened, err
}

// reader returns the person who reads: somebody of the current policy, by a key that they hold now. The read must have
// been fresh when it arrived; a session must last until now.
func (e signedRead) reader(state *fsm.State, arrived, now statement.Time) (statement.Person, error) {
	if err := state.CheckNotBlocked(cmp.Or(e.session, &e.read).Signers[0].Key); err != nil {
		return "", err
	}
	chain := state.Chain()
	if err := checkFresh(chain, e.read, arrived); err != nil {
		return "", err
	}
	person, doc := e.body.Person, chain.Current()
	signer := e.read.Signers[0].Key
	if e.session == nil {
		if !doc.HoldsKey(person, signer) {
			return "", broker.Refusef(broker.Denied, "pim-ssh whoami", "the key %s is not %s's in the current policy",
				signer.Fingerprint(), person)
		}
		return person, nil
	}
	return person, e.checkSession(chain, signer, now)
}

// checkSession checks that a session is for this read's person and key, and still lasts.
func (e signedRead) checkSession(chain policy.Chain, signer statement.Key, now statement.Time) error {
	if err := checkDeployment(chain, e.session.Body.Header()); err != nil {
		return err
	}
	session, isSession := e.session.Body.(statement.Session)
	switch {
	case !isSession:
		return broker.Refusef(broker.Denied, hintSign, "%s carries a %s statement, not a session", api.HeaderSession,
			e.session.Body.Header().Kind)
	case session.Person != e.body.Person || session.Key != signer:
		return broker.Refusef(broker.Denied, hintSign, "the session is not for this read's person and key")
	case !chain.Current().HoldsKey(session.Person, e.session.Signers[0].Key):
		return broker.Refusef(broker.Denied, hintSign, "the session was not signed by a key that %s holds",
			session.Person)
	case session.Created > now.Add(broker.MaxAhead) || now >= session.Until || now > session.NotAfter:
		return broker.Refusef(broker.Expired, hintSign, "the read session expired at %s", session.Until)
	}
	return nil
}

// checkFresh checks that a read is for this deployment and was signed within the last minute.
func checkFresh(chain policy.Chain, read statement.Opened, now statement.Time) error {
	head := read.Body.Header()
	if err := checkDeployment(chain, head); err != nil {
		return err
	}
	if head.Created > now.Add(broker.MaxAhead) || now > head.Created.Add(api.ReadLife) || now > head.NotAfter {
		return broker.Refusef(broker.Expired, "check the clock of this machine",
			"the request was signed at %s, but the broker's clock shows %s", head.Created, now)
	}
	return nil
}

// checkDeployment checks that a statement is for this deployment and names a policy of its chain.
func checkDeployment(chain policy.Chain, head statement.Head) error {
	if head.Deployment != chain.Deployment() || head.Person == "" {
		return broker.Refusef(broker.Denied, "pim-ssh join", "the %s statement is for another deployment", head.Kind)
	}
	switch chain.Place(head.Policy) {
	case policy.Known:
		return nil
	case policy.Ahead:
		return broker.Refusef(broker.Unavailable, "try again in a moment",
			"this broker has not seen policy revision %d yet", head.Policy.Revision)
	default:
		return broker.Refusef(broker.Denied, "pim-ssh policy log", "this broker has a different policy revision %d",
			head.Policy.Revision)
	}
}

// hostKey returns the key that the caller proved on the TLS connection, if any.
func hostKey(r *http.Request) (statement.Key, bool) {
	if r.TLS == nil {
		return "", false
	}
	return api.PeerKey(*r.TLS)
}
