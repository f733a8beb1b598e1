package client

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ed25519"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client/rolehint"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
)

// NewRequest drafts a request for a role on hosts, for the role's default duration. The caller adds a reason, the key
// for the certificate (see NewGrantKey) and anything else that the role requires, and passes it to Request. An admin
// role takes neither hosts nor a key.
func (c *Client) NewRequest(name statement.RoleName, hosts ...statement.HostName) (statement.Request, error) {
	role, known := c.Policy().Roles[name]
	if !known {
		return statement.Request{}, c.noSuchRole(name, hosts)
	}
	head, err := c.Head(statement.KindRequest, FilingLife)
	return statement.Request{Head: head, Role: name, Hosts: hosts, Admin: role.Admin, Duration: role.Default,
		Expires: head.Created.Add(role.Pending)}, err
}

// noSuchRole returns the error for an unknown role. If the user typed an account name instead, the error lists the
// roles that give that account.
func (c *Client) noSuchRole(name statement.RoleName, names []statement.HostName) error {
	hosts := make([]broker.Host, len(names))
	for i, host := range names {
		hosts[i].Name = host
	}
	if err := rolehint.ForAccount(c.Policy(), c.Person(), name, hosts...); err != nil {
		return err
	}
	return broker.Refusef(broker.Missing, "pim-ssh roles", "no such role: %s", name)
}

// Request signs and submits a draft from NewRequest. A request that carries an SSO token expires no later than the SSO
// session.
func (c *Client) Request(ctx context.Context, body statement.Request) (Request, error) {
	signIn, err := c.SignInToAsk(body)
	if err != nil {
		return Request{}, err
	}
	body.SignIn = c.tokenOf(signIn)
	if signIn != nil {
		body.Expires = min(body.Expires, signIn.Until)
	}

	answer, proof, err := c.submit(ctx, body, touchToRequest(c.Policy(), body))
	if err != nil {
		return Request{}, err
	}

	r, err := c.VerifyDossierContext(ctx, broker.Dossier{Request: proof})
	r.logIndex = &answer.Index
	r.granted = answer.Granted
	r.grantedAt = time.Now()
	return r, err
}

// Decide signs and submits a decision on a request. The caller sets the verdict, and optionally a reason, a shorter
// duration or fewer hosts. NotAfter limits how long an approval stays valid while it waits for other approvals; the
// default is until the request expires.
func (c *Client) Decide(ctx context.Context, r Request, decision statement.Decision) (api.Answer, error) {
	life := c.lifeOf(r, decision)
	touch := NoTouch
	if decision.Verdict == statement.Approve && c.Policy().Roles[r.Role].Factors.Approve == policy.SecurityKey {
		touch = Verified
	}

	signIn, err := c.SignInToDecide(r, decision.Verdict)
	if err != nil {
		return api.Answer{}, err
	}
	if decision.Head, err = c.Head(statement.KindDecision, life); err != nil {
		return api.Answer{}, err
	}

	decision.Request = r.Hash
	decision.SignIn = c.tokenOf(signIn)
	answer, _, err := c.submit(ctx, decision, touch)
	return answer, err
}

// lifeOf returns how long a decision stays valid.
func (c *Client) lifeOf(r Request, decision statement.Decision) statement.Seconds {
	if decision.Verdict != statement.Approve {
		return FilingLife
	}
	life := max(FilingLife, r.Expires.Sub(c.Clock()))
	if decision.NotAfter != 0 {
		life = min(life, decision.NotAfter.Sub(c.Clock()))
	}
	return life
}

// End signs and submits a message that ends a request (statement.Withdraw), the user's own grant (statement.Return) or
// any grant (statement.Revoke). The caller sets How, and Request or Grant.
func (c *Client) End(ctx context.Context, end statement.End) (api.Answer, error) {
	var err error
	if end.Head, err = c.Head(statement.KindEnd, FilingLife); err != nil {
		return api.Answer{}, err
	}
	if end.How != statement.Revoke && c.SignsByListedKey() {
		end.SignIn = statement.SignIn{}
	}
	return c.Submit(ctx, end)
}

// Certificate returns the certificate for a key under a grant that Grant or Wait returned. If the grant does not list
// the key yet, it submits a signed message that adds the key, and updates r. It fails unless the certificate has the
// grant's principal and window, and is signed by a CA in the policy.
func (c *Client) Certificate(ctx context.Context, r *Request, key statement.Key) (*ssh.Certificate, error) {
	if !slices.Contains(r.Grant.Keys, key) {
		if c.Owns(*r) && !c.CanCertify(*r) {
			return nil, broker.Refuse(broker.Denied, "certificate-other-sign-in", r.GrantID(), r.Signer.Key.Fingerprint(), r.Role)
		}
		head, err := c.Head(statement.KindCertificate, FilingLife)
		if err != nil {
			return nil, err
		}
		named := statement.Certificate{Head: head, Grant: string(r.GrantID()), Key: key}
		answer, _, err := c.submit(ctx, named, touchToCertify(c.Policy(), r.Request))
		if earlier := r.GrantView.Certificates; err == nil && answer.Granted != nil &&
			// The grant in the response can be used if it has exactly one more key than before, namely ours. If another
			// key was added in the meantime, fetch the whole grant again instead.
			len(answer.Granted.Dossier.Certificates) == len(r.GrantView.Dossier.Certificates)+1 {
			*r, err = c.verifyGrant(ctx, *answer.Granted, named.Grant)
			r.GrantView.Certificates = slices.Concat(earlier, r.GrantView.Certificates)
		} else if err == nil {
			*r, err = c.Grant(ctx, named.Grant)
		}
		if err != nil {
			return nil, err
		}
	}

	for _, view := range r.GrantView.Certificates {
		if view.Key != key {
			continue
		}
		certificate, err := certs.Parse([]byte(view.Certificate))
		if err == nil {
			err = c.CheckCertificate(*r.Grant, certificate, key)
		}
		if err != nil {
			return nil, broker.Refusef(broker.Denied, "do not use it; tell an operator",
				"the broker's certificate for %s does not match the grant: %w", r.GrantID(), err)
		}
		return certificate, nil
	}

	if r.GrantView.Phase == broker.PhaseRevoked {
		return nil, broker.Refusef(broker.Denied, "an operator can see why with: pim-ssh alerts", "%s was revoked", r.GrantID())
	}
	return nil, broker.Refusef(broker.Missing, "pim-ssh access cert "+string(r.GrantID()),
		"the broker has no certificate for this key under %s",
		r.GrantID())
}

// CheckCertificate returns an error unless a certificate matches the grant and one of the keys, and is valid now or
// when the grant starts.
func (c *Client) CheckCertificate(grant broker.Grant, certificate *ssh.Certificate, keys ...statement.Key) error {
	return certs.Check(certificate, certs.Want{
		Principal: grant.Stem.Principal(), Keys: keys, From: grant.From, Until: grant.Until, CAs: c.Policy().CAKeys(),
		Extensions: grant.Extensions(),
	}, max(c.Clock(), grant.From))
}

// FilingLife is the lifetime to pass to Client.Head for a message that takes effect as soon as it is submitted, such as
// a revocation. The message must still be submitted within 60 seconds, because brokers refuse older messages whatever
// their lifetime.
const FilingLife statement.Seconds = 300

// ErrArgument marks errors that are caused by an invalid argument from the caller.
var ErrArgument = errors.New("invalid argument")

// Touch is the level of user presence that a signature must prove.
type Touch int

// The levels of Touch. Each includes those before it.
const (
	NoTouch  Touch = iota
	Touched        // a security key signed, and was touched
	Verified       // the security key also verified its user by PIN or fingerprint
)

// Keys chooses which of the user's keys signs a message.
type Keys interface {
	// Signer returns a signer for one of the accepted keys. The key must support the given level of user presence. If
	// the caller chose a key with Client.SignWith, that key's name is passed here. An empty name allows any key.
	Signer(ctx context.Context, name string, accepted []statement.Key, touch Touch) (ssh.Signer, error)
}

// PayloadSigner is a signer that can sign only whole messages, not arbitrary bytes. An example is ssh-keygen with a
// security key that is not in an ssh-agent.
type PayloadSigner interface {
	SignPayload(ctx context.Context, kind statement.Kind, payload []byte) (statement.Proof, error)
}

// SignWith returns a client that signs messages with the named key from Config.Keys. Reads are signed as before.
func (c *Client) SignWith(key string) *Client { return &Client{shared: c.shared, key: key} }

// Head returns the header for a new message from the user. The header refers to the current policy, and expires after
// the given lifetime. It includes the user's SSO token if this kind of message needs that.
func (c *Client) Head(kind statement.Kind, life statement.Seconds) (statement.Head, error) {
	nonce := make([]byte, 16)
	if _, err := io.ReadFull(c.config.Random, nonce); err != nil {
		return statement.Head{}, fmt.Errorf("cannot generate a nonce for the %s: %w", kind, err)
	}
	now := c.Clock()
	return statement.Head{
		V: statement.Version, Kind: kind, Deployment: c.chain.Deployment(), Policy: c.undisputed(), Person: c.Person(),
		Nonce: hex.EncodeToString(nonce), Created: now, NotAfter: now.Add(life), SignIn: c.tokenOf(c.usualSignIn(kind)),
	}, nil
}

// Submit signs a message with the user's key and sends it to the brokers.
func (c *Client) Submit(ctx context.Context, body statement.Body) (api.Answer, error) {
	answer, _, err := c.submit(ctx, body, NoTouch)
	return answer, err
}

func (c *Client) submit(ctx context.Context, body statement.Body, touch Touch) (api.Answer, statement.Proof, error) {
	proof, err := c.Sign(ctx, body, touch)
	if err != nil {
		return api.Answer{}, statement.Proof{}, err
	}
	answer, err := c.file(ctx, proof)
	return answer, proof, err
}

func (c *Client) file(ctx context.Context, proof statement.Proof) (api.Answer, error) {
	brokers, err := c.brokers()
	if err != nil {
		return api.Answer{}, err
	}
	answer, err := brokers.Submit(ctx, proof)
	// Retry once in case the answer was lost. Submitting is idempotent.
	if broker.KindOf(err) == broker.Unavailable && ctx.Err() == nil {
		answer, err = brokers.Submit(ctx, proof)
	}
	return answer, err
}

// Sign signs a message with the user's key. It validates the message before it looks for a key. If the policy requires
// stewards or operators to sign this message with a security key, Sign uses one whatever the touch argument says.
func (c *Client) Sign(ctx context.Context, body statement.Body, touch Touch) (statement.Proof, error) {
	head := body.Header()
	switch mfa.RequiredOfAdmin(c.Policy(), body) {
	case policy.SecurityKey:
		touch = Verified
	case policy.SecurityKeyTouch:
		touch = max(touch, Touched)
	}

	if err := c.checkMaySign(head); err != nil {
		return statement.Proof{}, err
	}
	payload, err := c.encode(body)
	if err != nil {
		return statement.Proof{}, err
	}

	signer, err := c.signerOf(ctx, head, touch)
	if err != nil {
		return statement.Proof{}, err
	}
	signedAs, signed, err := statement.SignedBytes(body, payload)
	if err != nil {
		return statement.Proof{}, err
	}

	proof, err := SignPayload(ctx, signedAs, signed, signer)
	if err == nil {
		proof.Payload = payload
		_, err = statement.Open(proof)
	}
	if err != nil {
		return statement.Proof{}, err
	}
	return proof, touch.shownBy(proof)
}

// encode returns a message's payload. It fails if the message is malformed, or unsafe to sign while the policy is
// forked.
func (c *Client) encode(body statement.Body) ([]byte, error) {
	payload, err := statement.Encode(body)
	if err != nil {
		return nil, &broker.Error{Kind: broker.Invalid, Hint: "correct that, and run the command again",
			Msg: err.Error(), Err: ErrArgument}
	}
	return payload, c.checkNotDisputed(body)
}

// SignPayload signs bytes as they are, and verifies the signature.
func SignPayload(ctx context.Context, kind statement.Kind, payload []byte, signer ssh.Signer) (statement.Proof, error) {
	var proof statement.Proof
	var err error
	if whole, is := signer.(PayloadSigner); is {
		proof, err = whole.SignPayload(ctx, kind, payload)
	} else {
		proof, err = statement.SignPayload(kind, payload, signer)
	}

	var refused *broker.Error
	switch {
	case errors.As(err, &refused):
		return statement.Proof{}, refused
	case err != nil && ctx.Err() != nil:
		return statement.Proof{}, err
	case err != nil:
		return statement.Proof{}, broker.Refusef(broker.Invalid, "", "%w", err)
	}
	return proof, nil
}

// checkMaySign returns an error if the user lacks the credentials to sign a message with this header. Depending on the
// header, that takes either a valid SSO session or a key that the policy lists.
func (c *Client) checkMaySign(head statement.Head) error {
	if c.passkey != nil {
		return broker.Refusef(broker.Denied, "use the command line with your SSH key", "a passkey session is read-only")
	}
	if head.SignIn.IsZero() || !head.Kind.TakesSignIn() {
		return c.CheckListedKey("signing a message of kind " + string(head.Kind))
	}
	_, err := c.liveSignIn(SignInNeed{})
	return err
}

// signerOf returns the signer for a message with this header. If the header has an SSO token, that is the key to which
// the token is bound. Otherwise it is one of the user's keys in the policy.
func (c *Client) signerOf(ctx context.Context, head statement.Head, touch Touch) (ssh.Signer, error) {
	if err := c.checkMaySign(head); err != nil {
		return nil, err
	}
	if !head.SignIn.IsZero() {
		return c.signerOfSignIn(ctx, touch)
	}
	signer, err := c.signerFor(ctx, touch)
	if s := c.SignedIn(); err != nil && s.ProvidersWord() && touch == NoTouch { // the user's listed key is not available here
		return nil, c.signInOver(s, SignInNeed{Issuer: s.Issuer})
	}
	return signer, err
}

// signerOfSignIn finds the key that the SSO token is bound to.
func (c *Client) signerOfSignIn(ctx context.Context, touch Touch) (ssh.Signer, error) {
	s := c.SignedIn()
	again := c.LoginCommand(SignInNeed{Issuer: s.Issuer}) + " --key FILE"
	if touch != NoTouch && (!s.Listed || !s.Key.SecurityKey()) {
		return nil, broker.Refusef(broker.Denied, "with such a key: "+again,
			"this must be signed by a security key that the policy lists, but your SSO session is for key %s", s.Key.Fingerprint())
	}
	if c.config.Keys == nil {
		return c.config.Signer, nil
	}

	usual := c.key == "" && touch == NoTouch
	if usual && c.signIn.signer != nil {
		return c.signIn.signer, nil
	}

	signer, err := c.config.Keys.Signer(ctx, cmp.Or(c.key, c.signIn.KeyName), []statement.Key{s.Key}, touch)
	if err != nil {
		return nil, broker.Refusef(broker.Denied, "ssh-add that key, or: "+again,
			"cannot sign with key %s, which your SSO session is for: %w", s.Key.Fingerprint(), err)
	}
	if usual {
		c.signIn.signer = signer
	}
	return signer, nil
}

// signerFor finds one of the user's keys that the policy lists. The result is cached if no particular key or touch is
// required.
func (c *Client) signerFor(ctx context.Context, touch Touch) (ssh.Signer, error) {
	entry := c.chain.Current().People[c.Person()]
	if c.config.Keys == nil {
		return c.config.Signer, nil
	}
	if c.key != "" || touch != NoTouch {
		return c.config.Keys.Signer(ctx, c.key, entry.Keys, touch)
	}
	if c.signer != nil {
		return c.signer, nil
	}

	signer, err := c.config.Keys.Signer(ctx, "", entry.Keys, NoTouch)
	if err == nil {
		c.signer = signer
	}
	return signer, err
}

// touchToRequest returns the level of user presence, such as a touch on a security key, that the role requires for
// signing the request.
func touchToRequest(doc *policy.Document, r statement.Request) Touch {
	switch _, machine := doc.Machines[r.Person]; {
	case doc.RequestFactor(r) == policy.SecurityKey:
		return Verified
	case doc.Roles[r.Role].NeedsTouch() && !doc.Preapproved(r) && !machine:
		return Touched
	}
	return NoTouch
}

// touchToCertify returns the level of user presence that the role requires for adding another certificate key to a grant.
func touchToCertify(doc *policy.Document, r statement.Request) Touch {
	// A user whose key is not in the policy must sign with the same key as for the request, so no touch is required.
	if doc.SignInOf(r.Person).ProvidersWord() {
		return NoTouch
	}
	if doc.Roles[r.Role].Factors.Ask == policy.SecurityKey {
		return Verified
	}
	return touchToRequest(doc, r)
}

// shownBy checks that a message was signed with the level of user presence t, judging by the flags that a security key
// sets in its signature. Checking locally avoids submitting a message that brokers would refuse.
func (t Touch) shownBy(proof statement.Proof) error {
	if t == NoTouch {
		return nil
	}
	opened, err := statement.Open(proof)
	if err != nil {
		return err
	}

	switch signer := opened.Signers[0]; {
	case !signer.Presence:
		return broker.Refusef(broker.Denied, "sign with your security key: --key FILE",
			"a security key must sign this, and %s is not one",
			signer.Key.Fingerprint())
	case t == Verified && !signer.Verified:
		return broker.Refusef(broker.Denied,
			"ask a steward to add a key created with: ssh-keygen -t ed25519-sk -O verify-required",
			"the security key %s was touched, but did not verify its user: this requires a PIN or a fingerprint",
			signer.Key.Fingerprint())
	}
	return nil
}

// NewGrantKey generates an in-memory key for a grant's certificate, of the type that the deployment uses.
func (c *Client) NewGrantKey() (crypto.Signer, statement.Key, error) {
	return c.Policy().GrantKeyType().NewKey(c.config.Random)
}

// NewKey generates an Ed25519 key in memory. For the key in a grant's SSH certificate, use NewGrantKey instead, because
// hosts may refuse Ed25519.
func NewKey(random io.Reader) (ed25519.PrivateKey, statement.Key, error) {
	_, private, err := ed25519.GenerateKey(random)
	if err != nil {
		return nil, "", fmt.Errorf("cannot create a key: %w", err)
	}
	key, err := PublicKey(private)
	return private, key, err
}

// PublicKey returns the public key in the form that signed messages use.
func PublicKey(private ed25519.PrivateKey) (statement.Key, error) {
	return statement.KeyOfPublic(private.Public())
}
