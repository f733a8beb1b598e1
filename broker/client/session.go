package client

import (
	"context"
	"crypto/ed25519"
	"errors"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// sessionLife is for how many seconds one touch, passphrase or confirmation lets the person read.
const sessionLife statement.Seconds = 12 * 60 * 60

// Interactive is implemented by signers that ask the person for something, such as a passphrase. Security keys need not
// implement it.
type Interactive interface{ Interactive() }

// sessionKey is the content of Config.SessionFile: a key that may sign reads and nothing else.
type sessionKey struct {
	Seed    []byte          `json:"seed"`
	Session statement.Proof `json:"session"`

	until statement.Time
}

// signInSessionSuffix, after Config.SessionFile, names the file for a session that carries a token.
const signInSessionSuffix = "-sign-in"

// sessionMargin is how many seconds before its end a session that carries a token is replaced.
const sessionMargin = 5

// Reader returns what signs the person's reads: their key, or a session's key where each signature of the person's
// may cost a touch, a passphrase or a confirmation, or where they read by their sign-in.
func (c *Client) Reader(ctx context.Context) (*api.Reader, error) {
	reader, _, err := c.reader(ctx)
	return reader, err
}

// reader also returns when the reader has to be replaced, because its session ends.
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
	reader.Signer, err = ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(session.Seed))
	if head.SignIn.IsZero() {
		reader.Until = session.until - api.ReadLife // the broker's clock may be ahead
		if !key.SecurityKey() {
			reader.After = c.readerWith(signer)
		}
		return reader, reader.Until, err
	}
	if err == nil && c.SignsByListedKey() && !c.brokersAccept(ctx, reader) {
		c.signIn.refused = true
		return c.reader(ctx)
	}
	return reader, session.until, err
}

func (c *Client) readerWith(signer ssh.Signer) *api.Reader {
	return &api.Reader{
		Person: c.Person(), Deployment: c.chain.Deployment(), Signer: signer, Now: c.Clock, Random: c.config.Random,
		Policy: func() statement.PolicyRef { return c.undisputed() },
	}
}

// brokersAccept tries the sign-in of somebody who can read without it. Nothing that happens at the provider may lock
// out a listed key.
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

// session returns a new key for reads. With saves it returns the one in the session file while that is good. Where
// the file cannot be written, each command signs its own session.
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
	private, key, err := NewKey(c.config.Random)
	if err != nil {
		return sessionKey{}, err
	}
	until := c.sessionEnd(head)
	proof, err := c.Sign(ctx, statement.Session{Head: head, Key: key, Until: until}, NoTouch)
	return sessionKey{Seed: private.Seed(), Session: proof, until: until}, err
}

// sessionEnd returns when a session with this head ends: never after its sign-in.
func (c *Client) sessionEnd(head statement.Head) statement.Time {
	if head.SignIn.IsZero() {
		return head.Created.Add(sessionLife)
	}
	return min(head.Created.Add(sessionLife), c.SignedIn().Until)
}

var errStaleSession = errors.New("the saved session has expired or belongs to another user")

// readSession reads a session file, and checks that it has the person, deployment and sign-in of a new one with this
// head, and is good for another minute or as long as that would be.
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
	if !fits || len(kept.Seed) != ed25519.SeedSize {
		return sessionKey{}, errStaleSession
	}
	key, err := PublicKey(ed25519.NewKeyFromSeed(kept.Seed))
	if err != nil || key != session.Key || session.Person != head.Person || session.Deployment != head.Deployment ||
		session.SignIn != head.SignIn {
		return sessionKey{}, errStaleSession
	}
	// The user may have changed keys because the earlier one is blocked. Which security key would sign is not known yet.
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
