package client

import (
	"context"
	"crypto/ed25519"
	"errors"
	"os"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// sessionLife is for how many seconds one touch of a security key, or one passphrase, lets the person read.
const sessionLife statement.Seconds = 12 * 60 * 60

// Interactive is implemented by signers that ask the person for something, such as a passphrase. Security keys need not
// implement it.
type Interactive interface{ Interactive() }

// sessionKey is the content of Config.SessionFile: a key that may sign reads and nothing else.
type sessionKey struct {
	Seed    []byte          `json:"seed"`
	Session statement.Proof `json:"session"`
}

// Reader returns what signs the person's reads: their key, or a session's key where each signature of the person's
// costs a touch or a passphrase.
func (c *Client) Reader(ctx context.Context) (*api.Reader, error) {
	own := c.SignWith("")
	signer, err := own.signerFor(ctx, NoTouch)
	if err != nil {
		return nil, err
	}
	reader := &api.Reader{
		Person: c.Person(), Deployment: c.chain.Deployment(), Signer: signer, Now: c.Clock, Random: c.config.Random,
		Policy: func() statement.PolicyRef { return c.undisputed() },
	}
	key, err := statement.KeyOf(signer.PublicKey())
	if err != nil {
		return nil, err
	}
	if _, interactive := signer.(Interactive); !interactive && !key.SecurityKey() || c.config.SessionFile == nil {
		return reader, nil
	}
	session, err := own.session(ctx)
	if err != nil {
		return nil, err
	}
	reader.Session = &session.Session
	reader.Signer, err = ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(session.Seed))
	return reader, err
}

// session returns the key in the session file while it is good, else a new one.
func (c *Client) session(ctx context.Context) (sessionKey, error) {
	path, err := c.config.SessionFile()
	if err != nil {
		return sessionKey{}, err
	}
	if kept, err := c.readSession(path); err == nil {
		return kept, nil
	}
	head, err := c.Head(statement.KindSession, sessionLife)
	if err != nil {
		return sessionKey{}, err
	}
	private, key, err := NewKey(c.config.Random)
	if err != nil {
		return sessionKey{}, err
	}
	proof, err := c.Sign(ctx, statement.Session{Head: head, Key: key, Until: head.Created.Add(sessionLife)}, NoTouch)
	if err != nil {
		return sessionKey{}, err
	}
	made := sessionKey{Seed: private.Seed(), Session: proof}
	data, err := json.Marshal(made)
	if err != nil {
		return sessionKey{}, err
	}
	return made, atomicfile.WriteNoDirSync(path, data, 0o600)
}

var errStaleSession = errors.New("the saved session has expired or belongs to somebody else")

// readSession reads a session file, and checks that it is this person's, of this deployment, and good for another
// minute.
func (c *Client) readSession(path string) (sessionKey, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return sessionKey{}, err
	}
	var kept sessionKey
	if err := statement.DecodeStrict(data, &kept); err != nil {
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
	if err != nil || key != session.Key || session.Person != c.Person() || session.Deployment != c.chain.Deployment() {
		return sessionKey{}, errStaleSession
	}
	if !c.Policy().HoldsKey(c.Person(), opened.Signers[0].Key) || c.Clock().Add(60) >= session.Until {
		return sessionKey{}, errStaleSession
	}
	return kept, nil
}
