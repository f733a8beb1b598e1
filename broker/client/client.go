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

// Config says who the person is, how they sign, and where the program keeps what it verified.
type Config struct {
	Dir    string           // holds the policy chain and the hosts; made if need be
	Person statement.Person // as the policy lists them; "": whoever signs in, see UseSignIn
	Signer ssh.Signer       // one of the person's keys, or the key of their sign-in
	Keys   Keys             // chooses a key for each statement, in place of Signer

	// SessionFile names a file that only the person can read. There the client keeps a key for reads where each
	// signature of the person's own costs a touch or a passphrase. nil: their key signs every read.
	SessionFile func() (string, error)

	Broker string // dial this host:port alone; the broker still has to prove a key of the policy

	Info, Warn func(format string, args ...any) // log.Printf fits; nil prints nothing
	Now        func() time.Time                 // nil: time.Now
	Random     io.Reader                        // nil: crypto/rand.Reader
}

// Client asks the brokers of one deployment in the name of one person. It is not safe for concurrent use.
type Client struct {
	*shared
	key string // as SignWith names it; "": any
}

// shared is the state that a client and the copies made by SignWith have in common.
type shared struct {
	config        Config
	chain         policy.Chain
	announced     *Announced
	warnedOf      statement.PolicyRef // the revision whose end the person was warned of
	unsignedReads *api.Client         // signs no reads; nil before it is used
	signedReads   *api.Client         // signs reads as the person; nil before it is used
	readsUntil    statement.Time      // when the sign-in's session ends that signedReads rests on
	signer        ssh.Signer          // the person's listed key, once it was chosen
	signIn        *ownSignIn          // nil: none
	passkey       *passkeySession     // nil: none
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

// Open reads the deployment that Config.Dir holds. It asks no broker.
func Open(config Config) (*Client, error) {
	pinned, err := readSaved(config.Dir)
	if err != nil {
		return nil, err
	}
	c := newClient(config, pinned.chain)
	if pinned.needsRepair {
		_ = c.Pin() // the next command tries again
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

// Update asks a broker for newer policy revisions and follows those that verify.
func (c *Client) Update(ctx context.Context) error {
	before := c.chain.Ref()
	err := c.followBrokers(ctx)
	if c.chain.Ref() != before { // it may list other brokers
		c.Close()
		c.unsignedReads = nil
		c.signedReads = nil
	}
	if err != nil {
		return err
	}
	c.warnOfExpiry()
	return nil
}

// expiryNotice is how long before the policy expires people are warned.
const expiryNotice = 14 * statement.Day

func (c *Client) warnOfExpiry() {
	expires := c.Policy().Expires
	if c.warnedOf == c.chain.Ref() || c.Clock().Add(expiryNotice) < expires {
		return
	}
	c.warnedOf = c.chain.Ref()
	if expires <= c.Clock() {
		c.config.Warn("the policy expired at %s: no new access can start until the stewards renew it with: pim-ssh "+
			"policy renew", expires)
		return
	}
	c.config.Warn("the policy expires at %s, and no new access can start after that; the stewards %s can renew it "+
		"with: pim-ssh policy renew", expires, c.Policy().Stewards.People)
}

// brokers returns the connection that signs no reads.
func (c *Client) brokers() (*api.Client, error) {
	if c.unsignedReads != nil {
		return c.unsignedReads, nil
	}
	var err error
	c.unsignedReads, err = api.NewClient(api.Config{Policy: c.Policy(), Address: c.config.Broker})
	return c.unsignedReads, err
}

// Close drops idle connections.
func (c *Client) Close() {
	if c.unsignedReads != nil {
		c.unsignedReads.Close()
	}
}

// Person returns the person's name: in the policy, or by their sign-in. It is "" for somebody who has neither.
func (c *Client) Person() statement.Person {
	if s := c.SignedIn(); s != nil {
		return s.Person
	}
	return c.config.Person
}

// Policy returns the revision in force, as it applies to the person: with their sign-in, if they have one.
func (c *Client) Policy() *policy.Document {
	if c.actingSignIn() != nil {
		return c.signIn.view
	}
	return c.chain.Current()
}

// Clock returns the present in whole seconds, as statements carry it.
func (c *Client) Clock() statement.Time { return statement.TimeOf(c.config.Now()) }

// API returns a connection that reads as the person, for what this package has no call for. Its answers are unverified.
func (c *Client) API(ctx context.Context) (*api.Client, error) {
	if c.signedReads != nil {
		if c.Clock().Add(sessionMargin) < c.readsUntil {
			return c.signedReads, nil
		}
		if c.passkey == nil {
			c.loadSignIn() // the person may have signed in again while this program ran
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
