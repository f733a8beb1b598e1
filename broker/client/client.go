package client

import (
	"context"
	"crypto/rand"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Config says who the user is, how they sign, and where the client saves verified data.
type Config struct {
	Dir    string           // holds the policy chain and the hosts; created if necessary
	Person statement.Person // the user's name in the policy; "" to take it from SSO (see UseSignIn)
	Signer ssh.Signer       // one of the user's keys, or the key of their SSO session
	Keys   Keys             // if set, chooses the key for each message instead of Signer

	// SessionFile returns the path at which the client may save a temporary session key. That file must be private to
	// the user.
	//
	// Read-only API calls are signed too. If the user's key needs a touch or a passphrase for each signature, the
	// session key signs those calls instead. If SessionFile is nil, the user's key signs every call.
	SessionFile func() (string, error)

	Broker string // if set, the only host:port to dial; the broker must still prove a key from the policy

	Info, Warn func(format string, args ...any) // for example log.Printf; nil prints nothing
	Now        func() time.Time                 // defaults to time.Now
	Random     io.Reader                        // defaults to crypto/rand.Reader
}

// Client talks to the brokers of one deployment on behalf of one user. It is not safe for concurrent use.
type Client struct {
	*shared
	key string // the key name given to SignWith; "" allows any of the user's keys
}

// shared is the state that a client and the copies made by SignWith have in common.
type shared struct {
	config        Config
	chain         policy.Chain
	announced     *Announced
	warnedOf      statement.PolicyRef // the revision whose expiry the user was already warned about
	unsignedReads *api.Client         // the anonymous connection; created on first use
	signedReads   *api.Client         // the connection that signs reads as the user; created on first use
	readsUntil    statement.Time      // when the session that signedReads uses expires
	signer        ssh.Signer          // the user's key from the policy, cached once it is chosen
	signIn        *ownSignIn          // the SSO session, or nil
	passkey       *passkeySession     // the passkey session, or nil
	keySources    map[policy.KeySource]*keySource
	enrolments    openedEnrolments
	unsavedHosts  atomic.Pointer[hoststore.Unsaved]
}

// Connect opens the deployment that the program joined, and updates its policy.
func Connect(ctx context.Context, config Config) (*Client, error) {
	c, err := Open(config)
	if err != nil {
		return nil, err
	}
	if err := c.Update(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// Open loads the deployment saved in Config.Dir, without contacting a broker.
func Open(config Config) (*Client, error) {
	pinned, err := readSaved(config.Dir)
	if err != nil {
		return nil, err
	}
	c := newClient(config, pinned.chain)
	if pinned.needsRepair {
		_ = c.Pin() // if the repair fails, the next command tries again
	}
	return c, nil
}

func newClient(config Config, chain policy.Chain) *Client {
	silent := func(string, ...any) {}
	if config.Info == nil {
		config.Info = silent
	}
	if config.Warn == nil {
		config.Warn = silent
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Random == nil {
		config.Random = rand.Reader
	}

	c := &Client{shared: &shared{config: config, chain: chain, keySources: map[policy.KeySource]*keySource{}}}
	c.loadSignIn()
	return c
}

// Update fetches newer policy revisions from a broker, and adopts those that verify.
func (c *Client) Update(ctx context.Context) error {
	before := c.chain.Ref()
	err := c.followBrokers(ctx)
	if c.chain.Ref() != before { // reconnect, because the new revision may list different brokers
		c.disconnect()
	}
	if err != nil {
		return err
	}
	c.WarnOfExpiry()
	return nil
}

func (c *Client) disconnect() {
	c.Close()
	c.unsignedReads = nil
	c.signedReads = nil
}

// expiryNotice is how far in advance users are warned that the policy will expire.
const expiryNotice = 14 * statement.Day

// PolicyNeedsRenewal reports whether the saved policy has expired, or does so within two weeks.
func (c *Client) PolicyNeedsRenewal() bool { return c.Policy().Expires <= c.Clock().Add(expiryNotice) }

// WarnOfExpiry calls Config.Warn if the policy needs renewal, once for each revision. Update calls it too.
func (c *Client) WarnOfExpiry() {
	expires := c.Policy().Expires
	if c.warnedOf == c.chain.Ref() || !c.PolicyNeedsRenewal() {
		return
	}
	c.warnedOf = c.chain.Ref()
	if expires <= c.Clock() {
		c.config.Warn("the policy expired at %s: no grant, or session under one, can start until the stewards renew it with: pim-ssh "+
			"policy renew", expires)
		return
	}
	c.config.Warn("the policy expires at %s, and no grant, or session under one, can start after that; the stewards %s can renew it "+
		"with: pim-ssh policy renew", expires, c.Policy().Stewards.People)
}

// brokers returns the anonymous connection to the brokers, which does not sign its reads.
func (c *Client) brokers() (*api.Client, error) {
	if c.unsignedReads != nil {
		return c.unsignedReads, nil
	}
	var err error
	c.unsignedReads, err = api.NewClient(api.Config{Policy: c.Policy(), Address: c.config.Broker, Known: c.chain.Deployment()})
	return c.unsignedReads, err
}

// Close drops idle connections.
func (c *Client) Close() {
	if c.unsignedReads != nil {
		c.unsignedReads.Close()
	}
}

// Person returns the user's name, from their SSO session or else from Config.Person. It is "" if there is neither.
func (c *Client) Person() statement.Person {
	if s := c.SignedIn(); s != nil {
		return s.Person
	}
	return c.config.Person
}

// Policy returns the current revision as it applies to the user, taking their SSO session into account if they have
// one.
func (c *Client) Policy() *policy.Document {
	if c.actingSignIn() != nil {
		return c.signIn.view
	}
	return c.chain.Current()
}

// Clock returns the current time in whole seconds, the resolution of signed messages.
func (c *Client) Clock() statement.Time { return statement.TimeOf(c.config.Now()) }

// API returns a connection that reads as the user, for calls that this package does not wrap. Its answers are
// unverified.
func (c *Client) API(ctx context.Context) (*api.Client, error) {
	if c.signedReads != nil {
		if c.Clock().Add(sessionMargin) < c.readsUntil {
			return c.signedReads, nil
		}
		if c.passkey == nil {
			c.loadSignIn() // the user may have logged in again since this program started
		}
	}

	brokers, err := c.brokers()
	if err != nil {
		return nil, err
	}
	reader, until, err := c.reader(ctx)
	if err != nil {
		return nil, err
	}

	c.signedReads = brokers.As(reader)
	c.readsUntil = until
	return c.signedReads, nil
}
