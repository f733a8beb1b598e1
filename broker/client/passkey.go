package client

import (
	"context"
	"fmt"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Only a browser can use a passkey, so a message is signed in two steps: the client creates a Draft, and the browser
// returns a Tap.

// Draft is a message waiting to be signed by a passkey. A draft from DraftDecision or DraftEnd must be signed and
// submitted within 60 seconds, or brokers refuse it as too old.
type Draft struct {
	Kind    statement.Kind
	Payload []byte
	Seed    []byte // the secret seed of the session key, which signs read-only API calls; set only by DraftSession
}

// Challenge returns the challenge for navigator.credentials.get.
func (d Draft) Challenge() []byte { return statement.Challenge(d.Kind, d.Payload) }

// passkeySession holds a temporary key that signs read-only API calls for a user. The user has authorised that key with
// their passkey.
type passkeySession struct {
	proof statement.Proof
	key   statement.Key
	reads ssh.Signer
	until statement.Time
}

// For returns a client for a user who signs with a passkey. It starts with c's policy and shares its connections, but
// may be used from another goroutine. Call StartSession before reading with it.
func (c *Client) For(person statement.Person) *Client {
	config := c.config
	config.Person = person
	config.Signer = nil
	config.Keys = nil
	config.SessionFile = nil
	other := newClient(config, c.chain)
	other.signIn = nil
	other.warnedOf = c.warnedOf
	if c.announced != nil {
		other.announced = new(*c.announced)
	}
	other.unsignedReads, _ = c.brokers() // any error recurs when the connection is first used
	return other
}

// DraftSession creates a temporary session key, and returns a message for the user to sign with their passkey. The
// message authorises the key to make read-only API calls as the user, for the given lifetime.
func (c *Client) DraftSession(life statement.Seconds) (Draft, error) {
	head, err := c.Head(statement.KindSession, life)
	if err != nil {
		return Draft{}, err
	}
	made, key, err := c.newSessionKey()
	if err != nil {
		return Draft{}, err
	}
	d, err := c.draft(statement.Session{Head: head, Key: key, Until: head.NotAfter})
	d.Seed = made.Seed
	return d, err
}

// DraftDecision drafts what Decide would sign. It refuses an approval that a passkey cannot give.
func (c *Client) DraftDecision(r Request, decision statement.Decision) (Draft, error) {
	if decision.Verdict == statement.Approve {
		if err := r.CheckPasskeyApproval(c.Clock()); err != nil {
			return Draft{}, err
		}
	}
	var err error
	if decision.Head, err = c.Head(statement.KindDecision, c.lifeOf(r, decision)); err != nil {
		return Draft{}, err
	}
	decision.Request = r.Hash
	return c.draft(decision)
}

// DraftEnd is the passkey version of End. It returns the unsigned message that withdraws a request or ends a grant.
func (c *Client) DraftEnd(end statement.End) (Draft, error) {
	var err error
	if end.Head, err = c.Head(statement.KindEnd, FilingLife); err != nil {
		return Draft{}, err
	}
	return c.draft(end)
}

func (c *Client) draft(body statement.Body) (Draft, error) {
	payload, err := c.encode(body)
	return Draft{Kind: body.Header().Kind, Payload: payload}, err
}

// StartSession takes a draft from DraftSession and the passkey's signature on it (tap), and verifies the signature. The
// client can then read hosts, and the user's inbox, requests and grants. The same arguments can be used again until the
// session expires.
func (c *Client) StartSession(d Draft, tap Tap) error {
	proof, opened, err := c.signed(d, tap)
	if err != nil {
		return err
	}
	session, isSession := opened.Body.(statement.Session)
	reads, err := session.Key.SignerFromSeed(d.Seed)
	if !isSession || err != nil {
		return fmt.Errorf("%w: the draft was not created by DraftSession", ErrArgument)
	}

	c.passkey = &passkeySession{proof, opened.Signers[0].Key, reads, session.Until}
	c.signedReads = nil
	return nil
}

// Passkey returns the passkey that signed the client's session, and the session's expiry. The key is "" if there is no
// session.
func (c *Client) Passkey() (statement.Key, statement.Time) {
	if c.passkey == nil {
		return "", 0
	}
	return c.passkey.key, c.passkey.until
}

// File verifies the passkey's signature on a draft from DraftDecision or DraftEnd, and submits the message to the
// brokers.
func (c *Client) File(ctx context.Context, d Draft, tap Tap) (api.Answer, error) {
	proof, _, err := c.signed(d, tap)
	if err != nil {
		return api.Answer{}, err
	}
	return c.file(ctx, proof)
}

// signed attaches the passkey's signature (tap) to a draft, and verifies the resulting message in the same way as
// brokers and hosts will.
func (c *Client) signed(d Draft, tap Tap) (statement.Proof, statement.Opened, error) {
	proof, _, err := tap.proof(d, c.Person(), c.chain.Current())
	if err != nil {
		return statement.Proof{}, statement.Opened{}, err
	}
	opened, err := statement.Open(proof)
	if err == nil {
		_, err = broker.Identify(c.chain, opened)
	}
	return proof, opened, err
}

// passkeyReader returns a Reader that signs with the key of the passkey session, and the session's expiry.
func (c *Client) passkeyReader() (*api.Reader, statement.Time, error) {
	if c.Clock() >= c.passkey.until {
		return nil, 0, broker.Refusef(broker.Expired, "use your passkey again", "the session expired at %s", c.passkey.until)
	}
	reader := c.readerWith(c.passkey.reads)
	reader.Session = &c.passkey.proof
	return reader, c.passkey.until, nil
}

// CheckPasskeyApproval returns an error if the role allows no further passkey approvals for this request. A passkey can
// always deny.
func (r Request) CheckPasskeyApproval(now statement.Time) error {
	most := r.Under.Roles[r.Role].Passkeys
	taken := 0
	for _, d := range r.Decisions {
		if d.Counts && d.Signer.ByPasskey() && d.Verdict == statement.Approve && now <= d.NotAfter {
			taken++
		}
	}

	switch {
	case most == 0:
		return broker.Refuse(broker.Denied, "passkey-not-taken", r.Role)
	case taken >= most:
		return broker.Refuse(broker.Denied, "passkeys-used-up", r.ID(), r.Role, most)
	}
	return nil
}

// signsFor reports whether the policy accepts a signer as one of the user's keys or passkeys.
func signsFor(doc *policy.Document, person statement.Person, s statement.Signer) bool {
	return doc.HoldsKey(person, s.Key) || doc.SignsOnPage(person, s)
}
