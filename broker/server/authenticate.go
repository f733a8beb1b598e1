package server

import (
	"cmp"
	"context"
	"encoding/base64"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

const hintSign = "use pim-ssh, which signs its API calls; check your setup with: pim-ssh account whoami"

// signedRead is an API call whose signatures have been verified. That does not yet show that the signing key belongs to
// a valid user. Call signedRead.reader to check that.
type signedRead struct {
	read    statement.Opened
	body    statement.Read
	session *statement.Opened // authorises a temporary key to sign the call; nil if the user's own key signed it
	pattern string            // the matched route, as in http.Request.Pattern

	// signedIn caches who the SSO session belongs to. A stream checks access for every batch of events, and would
	// otherwise verify the same SSO token each time.
	signedIn fsm.Signer
	// trust is the value that State.LastChangeOfTrust had when signedIn was cached. If that value has changed, the
	// policy or an identity provider's keys have changed, and the cache is out of date.
	trust uint64
}

// openRead verifies the signed messages in an HTTP request's headers, and checks that they were signed for this
// request.
func (s *Server) openRead(r *http.Request) (signedRead, error) { return s.openSigned(r, nil) }

// openSigned is openRead for a request with a body.
func (s *Server) openSigned(r *http.Request, body []byte) (signedRead, error) {
	opened, err := s.proofIn(r, api.HeaderProof, api.MaxHeaderProof)
	if err != nil {
		return signedRead{}, err
	}
	if opened == nil {
		return signedRead{}, broker.Refusef(broker.Denied, hintSign, "this request requires a %s header", api.HeaderProof)
	}

	read, isRead := opened.Body.(statement.Read)
	if !isRead {
		return signedRead{}, broker.Refusef(broker.Denied, hintSign, "%s contains a signed %s message instead of a "+
			"signed read",
			api.HeaderProof, opened.Body.Header().Kind)
	}
	if read.Method != r.Method || read.PathAndQuery != r.RequestURI || read.BodySHA256 != statement.HashOf(body) {
		return signedRead{}, broker.Refusef(broker.Denied, hintSign, "the signature is for a different API call: %.20q %.200q",
			read.Method, read.PathAndQuery)
	}

	session, err := s.proofIn(r, api.HeaderSession, api.MaxHeaderSession)
	shown := signedRead{read: *opened, body: read, session: session, pattern: r.Pattern}
	if err == nil && shown.byPasskey() {
		err = shown.checkPasskeyRoute()
	}
	return shown, err
}

// proofIn decodes and verifies the signed message in a header. It returns nil if the header is absent.
func (s *Server) proofIn(r *http.Request, header string, most int) (*statement.Opened, error) {
	values := r.Header.Values(header)
	if len(values) == 0 {
		return nil, nil
	}
	opened, err := openHeader(values, most)
	if err != nil {
		s.malformed.Add(1)
		return nil, broker.Refusef(broker.Invalid, hintSign, "%s: %w", header, err)
	}
	return opened, nil
}

func openHeader(values []string, most int) (*statement.Opened, error) {
	if len(values) > 1 || base64.StdEncoding.DecodedLen(len(values[0])) > most+2 {
		return nil, broker.Refusef(broker.Invalid, "", "expected a single header of at most %d bytes", most)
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

// readAs authenticates a signed API call against the current state. It then passes that state and the caller's identity
// to the callback.
func (s *Server) readAs(ctx context.Context, shown *signedRead, ask func(personRead) error) error {
	return s.withProviderKeys(ctx, *cmp.Or(shown.session, &shown.read), func() error {
		return s.readState(ctx, func(state *fsm.State) error {
			now := s.now()
			reader, err := shown.reader(state, now, now)
			if err != nil {
				return err
			}
			s.lastReadAt.Store(int64(now))
			doc := state.ChainFor(reader, now).Current()
			err = ask(personRead{state: state, doc: doc, now: now, person: reader.Person, signer: reader,
				byPasskey: shown.byPasskey()})
			if err != nil && reader.HasRights(doc) { // anybody may be able to get an SSO login without rights
				return userError{err, reader.Person}
			}
			return err
		})
	})
}

// reader identifies the user who signed an API call. The call must be signed with a key that the current policy lists,
// or be part of a valid session, such as an SSO login.
//
// The two times differ for a long-lived stream. The call's signature must have been recent at the time "arrived",
// whereas the session must still be valid at the time "now".
func (e *signedRead) reader(state *fsm.State, arrived, now statement.Time) (fsm.Signer, error) {
	if err := state.CheckNotBlocked(cmp.Or(e.session, &e.read).Signers[0].Key); err != nil {
		return fsm.Signer{}, err
	}
	chain := state.Chain()
	if err := cmp.Or(checkFresh(chain, e.read, arrived), e.checkBlockerRoute(chain.Current())); err != nil {
		return fsm.Signer{}, err
	}

	if e.session != nil {
		return e.checkSession(state, now)
	}
	person := e.body.Person
	key := e.read.Signers[0].Key
	if !chain.Current().ListsKey(person, key) {
		return fsm.Signer{}, broker.Refusef(broker.Denied, "pim-ssh account whoami",
			"the key %s does not belong to %s in the current policy", key.Fingerprint(), person)
	}
	return fsm.Signer{Person: person}, nil
}

// checkSession checks the signed session message that came with an API call. The session must name the same user as the
// call, authorise the key that signed the call, and not have expired. It returns the user who opened the session.
func (e *signedRead) checkSession(state *fsm.State, now statement.Time) (fsm.Signer, error) {
	if err := checkDeployment(state.Chain(), e.session.Body.Header()); err != nil {
		return fsm.Signer{}, err
	}
	session, isSession := e.session.Body.(statement.Session)
	switch {
	case !isSession:
		return fsm.Signer{}, broker.Refusef(broker.Denied, hintSign, "%s contains a signed %s message instead of a session",
			api.HeaderSession, e.session.Body.Header().Kind)
	case session.Person != e.body.Person || session.Key != e.read.Signers[0].Key:
		return fsm.Signer{}, broker.Refusef(broker.Denied, hintSign, "the session belongs to a different user or key "+
			"than this API call")
	}

	signer, err := e.sessionSigner(state, session, now)
	if err == nil && (session.Created > now.Add(broker.MaxAhead) || now >= session.Until || now > session.NotAfter) {
		err = broker.Refusef(broker.Expired, hintSign, "the read session expired at %s", session.Until)
	}
	return signer, err
}

func (e *signedRead) sessionSigner(state *fsm.State, session statement.Session, now statement.Time) (fsm.Signer, error) {
	if e.byPasskey() {
		return state.Identify(*e.session, now)
	}
	if session.SignIn.IsZero() {
		if !state.Chain().Current().ListsKey(session.Person, e.session.Signers[0].Key) {
			return fsm.Signer{}, broker.Refusef(broker.Denied, hintSign, "the session was not signed by one of %s's keys",
				session.Person)
		}
		return fsm.Signer{Person: session.Person}, nil
	}

	if e.signedIn.SignIn == nil || e.trust != state.LastChangeOfTrust() {
		signer, err := state.Identify(*e.session, now)
		if err != nil {
			return fsm.Signer{}, err
		}
		e.signedIn = signer
		e.trust = state.LastChangeOfTrust()
	}
	return e.signedIn, cmp.Or(state.CheckSubjectNotBlocked(e.signedIn), e.signedIn.CheckTime(now),
		state.CheckAfterRestore(e.signedIn, session.Kind))
}

// checkFresh checks that a signed API call is for this deployment, and was signed within the last minute.
func checkFresh(chain policy.Chain, read statement.Opened, now statement.Time) error {
	head := read.Body.Header()
	if err := checkDeployment(chain, head); err != nil {
		return err
	}
	if head.Created > now.Add(broker.MaxAhead) || now > head.Created.Add(api.ReadLife) || now > head.NotAfter {
		return broker.Refusef(broker.Expired, api.HintClocks,
			"the request was signed at %s, but the broker's clock shows %s", head.Created, now)
	}
	return nil
}

// checkDeployment checks that a signed message is for this deployment and refers to a policy revision that this broker
// has.
func checkDeployment(chain policy.Chain, head statement.Head) error {
	if head.Deployment != chain.Deployment() || head.Person == "" {
		return broker.Refusef(broker.Denied, "pim-ssh login --no-sso CHAINFILE", "the signed %s message is for a different deployment", head.Kind)
	}
	switch chain.Place(head.Policy) {
	case policy.Known:
		return nil
	case policy.Ahead:
		return broker.Refusef(broker.Unavailable, "try again in a moment; only "+logtree.HintSnapshot,
			"this broker has not received policy revision %d yet", head.Policy.Revision)
	default:
		return broker.Refusef(broker.Denied, "pim-ssh policy log", "this broker's policy revision %d differs from yours",
			head.Policy.Revision)
	}
}

// hostKey returns the key of the caller's TLS client certificate, if it presented one.
func hostKey(r *http.Request) (statement.Key, bool) {
	if r.TLS == nil {
		return "", false
	}
	return api.PeerKey(*r.TLS)
}
