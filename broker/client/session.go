package client

import (
	"context"
	"encoding/json/v2"
	"errors"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// sessionLife is how long a temporary session key can sign read-only API calls. After that, the user's own key must
// authorise a new session key, which may take a touch, a passphrase or a confirmation.
const sessionLife statement.Seconds = 12 * 60 * 60

// Interactive is implemented by signers that prompt the user, for example for a passphrase. Security keys need not
// implement it.
type Interactive interface{ Interactive() }

// sessionKey is a temporary key that can sign only read-only API calls, together with the signed message in which the
// user authorised it. It is saved in Config.SessionFile.
type sessionKey struct {
	Seed    []byte          `json:"seed"`
	Session statement.Proof `json:"session"`

	until  statement.Time
	signer ssh.Signer
}

// A session key that was authorised with an SSO token is saved in a separate file. That file's path is the result of
// Config.SessionFile plus signInSessionSuffix.
const signInSessionSuffix = "-sign-in"

// The session key for read-only API calls is replaced sessionMargin seconds before it expires.
const sessionMargin = 5

// Reader returns the signer for the user's read-only API calls. Normally it signs with the user's own key. It signs
// with a temporary session key instead if the calls carry an SSO token, or if the user's key may need a touch,
// passphrase or confirmation for each signature.
func (c *Client) Reader(ctx context.Context) (*api.Reader, error) {
	reader, _, err := c.reader(ctx)
	return reader, err
}

// reader is like Reader, but also returns when the reader expires and must be replaced.
func (c *Client) reader(ctx context.Context) (*api.Reader, statement.Time, error) {
	if c.passkey != nil {
		return c.passkeyReader()
	}

	own := c.SignWith("")
	head, err := c.Head(statement.KindSession, sessionLife)
	if err != nil {
		return nil, 0, err
	}
	signer, err := own.signerOf(ctx, head, NoTouch)
	if err != nil {
		return nil, 0, err
	}

	reader := c.readerWith(signer)
	key, err := statement.KeyOf(signer.PublicKey())
	if err != nil {
		return nil, 0, err
	}
	_, interactive := signer.(Interactive)
	saves := (interactive || key.SecurityKey()) && c.config.SessionFile != nil
	if !saves && head.SignIn.IsZero() {
		return reader, broker.Never, nil
	}

	session, err := own.session(ctx, head, key, saves)
	if err != nil {
		return nil, 0, err
	}
	reader.Session = &session.Session
	reader.Signer = session.signer
	if head.SignIn.IsZero() {
		// Stop using the session key a little before it expires, in case the broker's clock is ahead of ours.
		reader.Until = session.until - api.ReadLife
		if !key.SecurityKey() {
			reader.After = c.readerWith(signer)
		}
		return reader, reader.Until, nil
	}

	if c.SignsByListedKey() && !c.brokersAccept(ctx, reader) {
		c.signIn.refused = true
		return c.reader(ctx)
	}
	return reader, session.until, nil
}

func (c *Client) readerWith(signer ssh.Signer) *api.Reader {
	return &api.Reader{
		Person: c.Person(), Deployment: c.chain.Deployment(), Signer: signer, Now: c.Clock, Random: c.config.Random,
		Policy: func() statement.PolicyRef { return c.undisputed() },
	}
}

// brokersAccept makes a test call to find out whether the brokers accept the user's SSO session. It is for users who
// also have a key in the policy, and can fall back to that key alone. A problem at the identity provider must never
// lock such a user out.
func (c *Client) brokersAccept(ctx context.Context, reader *api.Reader) bool {
	brokers, err := c.brokers()
	if err == nil {
		_, err = brokers.As(reader).Whoami(ctx)
	}
	if err != nil && ctx.Err() == nil {
		c.config.Warn("continuing with only your key from the policy, because the brokers do not accept your SSO session: %s", err)
		return false
	}
	return true
}

// session returns a temporary key for signing read-only API calls. If the argument "saves" is true, the key is cached
// in Config.SessionFile, and later commands reuse the key until it expires. A failure to write that file is ignored, so
// each command then creates a new key.
func (c *Client) session(ctx context.Context, head statement.Head, own statement.Key, saves bool) (sessionKey, error) {
	if !saves {
		return c.newSession(ctx, head)
	}

	path, err := c.config.SessionFile()
	if err != nil {
		return c.newSession(ctx, head)
	}
	if !head.SignIn.IsZero() {
		path += signInSessionSuffix
	}
	if kept, err := c.readSession(path, head, own); err == nil {
		return kept, nil
	}

	made, err := c.newSession(ctx, head)
	if err != nil {
		return sessionKey{}, err
	}
	if data, err := json.Marshal(made); err == nil {
		_ = atomicfile.WriteNoDirSync(path, data, 0o600)
	}
	return made, nil
}

func (c *Client) newSession(ctx context.Context, head statement.Head) (sessionKey, error) {
	made, key, err := c.newSessionKey()
	if err != nil {
		return sessionKey{}, err
	}
	made.until = c.sessionEnd(head)
	made.Session, err = c.Sign(ctx, statement.Session{Head: head, Key: key, Until: made.until}, NoTouch)
	return made, err
}

// newSessionKey returns a key that nobody has authorised yet.
func (c *Client) newSessionKey() (made sessionKey, key statement.Key, err error) {
	if made.Seed, err = statement.NewSeed(c.config.Random); err != nil {
		return made, "", err
	}
	private, key, err := c.Policy().KeyType().FromSeed(made.Seed)
	if err == nil {
		made.signer, err = ssh.NewSignerFromSigner(private)
	}
	return made, key, err
}

// sessionEnd returns the expiry time for a new session key, given the header of the message that authorises the key. If
// the header has an SSO token, the key expires no later than the user's SSO session.
func (c *Client) sessionEnd(head statement.Head) statement.Time {
	if head.SignIn.IsZero() {
		return head.Created.Add(sessionLife)
	}
	return min(head.Created.Add(sessionLife), c.SignedIn().Until)
}

var errStaleSession = errors.New("the saved session has expired or belongs to another user")

// readSession loads a saved session key. The key must have been created for the same user, deployment and SSO token as
// the given message header.
//
// A key with less than a minute left is refused, so that the caller creates a new key. The exception is when the SSO
// session is about to end, because a new key would then expire just as soon.
func (c *Client) readSession(path string, head statement.Head, own statement.Key) (sessionKey, error) {
	var kept sessionKey
	if err := readJSON(path, &kept); err != nil {
		return sessionKey{}, err
	}
	opened, err := statement.Open(kept.Session)
	if err != nil {
		return sessionKey{}, err
	}

	session, fits := opened.Body.(statement.Session)
	kept.signer, err = session.Key.SignerFromSeed(kept.Seed)
	if !fits || err != nil || session.Person != head.Person || session.Deployment != head.Deployment ||
		session.SignIn != head.SignIn {
		return sessionKey{}, errStaleSession
	}

	// The session key must have been authorised by the SSH key that the user has chosen now. They may have switched SSH
	// keys because the old key was blocked. If they have chosen a security key, accept any of their security keys,
	// because the client does not know yet which of them would sign.
	signer := opened.Signers[0].Key
	isOwn := signer == own || (signer.SecurityKey() && own.SecurityKey())
	isDisputed := c.chain.Until(head.Policy.Revision).Place(session.Policy) != policy.Known
	if !isOwn || isDisputed || !c.Policy().HoldsKey(c.Person(), signer) || session.Created > c.Clock() ||
		session.Until < min(c.Clock().Add(61), c.sessionEnd(head)) {
		return sessionKey{}, errStaleSession
	}

	kept.until = session.Until
	return kept, nil
}
