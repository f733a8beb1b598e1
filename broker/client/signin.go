package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// SignIn is a provider's token, and the key that it commits to. The token is of no use without that key.
type SignIn struct {
	statement.SignIn `json:",embed"`
	Key              statement.Key    `json:"key"`
	KeyName          string           `json:"key_name,omitzero"` // by which Config.Keys knows Key
	Machine          statement.Person `json:"machine,omitzero"`  // whose token it is; "": a person's
}

// signInFile, in Config.Dir, has the last sign-in. UseSignIn has verified its token.
const signInFile = "sign-in"

// ownSignIn is the client's sign-in, and what its token says under one revision of the policy.
type ownSignIn struct {
	SignIn
	under   statement.PolicyRef
	says    *policy.SignIn   // nil with err
	view    *policy.Document // As says
	err     error            // why it does not count under that revision
	signer  ssh.Signer       // of Key, once it was found
	refused bool             // by brokers, for a person who goes on with a listed key
}

// UseSignIn verifies a sign-in by its provider's keys, and goes on as whoever it names. Somebody whom Config.Person names
// and the policy lists can only sign in as themselves. It saves nothing: SaveSignIn does.
func (c *Client) UseSignIn(ctx context.Context, s SignIn) (*policy.SignIn, error) {
	says, err := c.readSignIn(s)
	if err != nil {
		return nil, err
	}
	if c.Clock() >= says.Until {
		return nil, c.signInOver(says, SignInNeed{Issuer: s.Issuer, Fresh: true})
	}
	if _, err := c.ChainFor(ctx, s.SignIn); err != nil {
		return nil, err
	}
	c.signIn = &ownSignIn{SignIn: s}
	c.signer = nil
	c.signedReads = nil
	return says, nil
}

// readSignIn checks all of a sign-in but its end and its token's signature.
func (c *Client) readSignIn(s SignIn) (*policy.SignIn, error) {
	doc := c.chain.Current()
	if _, known := doc.Machines[s.Machine]; !known && s.Machine != "" {
		return nil, broker.Refusef(broker.Missing, "pim-ssh policy show", "workload identity %s is not listed under "+
			"machines in the policy", s.Machine)
	}
	if s.SignIn.IsZero() {
		return nil, broker.Refusef(broker.Invalid, "pim-ssh login", "the SSO session has no token")
	}
	head := statement.Head{Deployment: c.chain.Deployment(), Person: s.Machine, Created: c.Clock(), SignIn: s.SignIn}
	says, err := claims.ReadSignIn(doc, head, s.Key)
	if upgraded := *doc; err != nil && doc.V < policy.SSOVersion {
		upgraded.V = policy.SSOVersion
		if _, still := claims.ReadSignIn(&upgraded, head, s.Key); still == nil {
			return nil, broker.Refusef(broker.Denied, "ask a steward to run: pim-ssh policy renew --upgrade",
				"the policy still has the SSO rules of release 0.3.0: %w", err)
		}
	}
	if err != nil || !c.joinedAsListed() || says.Person == c.config.Person {
		return says, err
	}
	hint := fmt.Sprintf("log in as yourself; if you did, ask a steward to confirm your subject with the "+
		"directory's administrator, and to add this to your entry in the policy: subjects: { %s: %q }",
		says.Issuer, says.Subject)
	if says.Machine {
		hint = "give the workload its own directories with XDG_CONFIG_HOME and XDG_STATE_HOME"
	}
	return nil, broker.Refusef(broker.Denied, hint, "this account has joined as %s, but the SSO token belongs to %s",
		c.config.Person, says.Person)
}

// SaveSignIn saves the sign-in that UseSignIn took, for Open.
func (c *Client) SaveSignIn() error {
	if c.signIn == nil {
		return errors.New("no SSO session to save")
	}
	return c.writeJSON(signInFile, c.signIn.SignIn)
}

// loadSignIn takes the sign-in that was saved, if there is one. A damaged file must not stop a listed key from working.
func (c *Client) loadSignIn() {
	path := filepath.Join(c.config.Dir, signInFile)
	var s SignIn
	err := readJSON(path, &s)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	if err != nil {
		c.config.Warn("ignoring the SSO session saved in %s: %s; log in again with: pim-ssh login", path, err)
		return
	}
	c.signIn = &ownSignIn{SignIn: s}
}

// ForgetSignIn removes the sign-in, and the session for reads that rests on it. Grants go on.
func (c *Client) ForgetSignIn() error {
	c.signIn = nil
	c.signer = nil
	c.signedReads = nil
	err := atomicfile.Remove(filepath.Join(c.config.Dir, signInFile))
	if err != nil || c.config.SessionFile == nil {
		return err
	}
	path, err := c.config.SessionFile()
	if err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(path + signInSessionSuffix)
}

// LastSignIn returns the client's sign-in, also one that is over or that the policy no longer accepts.
func (c *Client) LastSignIn() (SignIn, bool) {
	if c.signIn == nil {
		return SignIn{}, false
	}
	return c.signIn.SignIn, true
}

// SignedIn returns what the client's sign-in says under the policy in force; nil without one. It may be over.
func (c *Client) SignedIn() *policy.SignIn {
	s := c.signIn
	if s == nil {
		return nil
	}
	if s.under != c.chain.Ref() {
		s.under = c.chain.Ref()
		s.says, s.err = c.readSignIn(s.SignIn)
		s.view = c.chain.Current().As(s.says)
	}
	return s.says
}

func (c *Client) joinedAsListed() bool {
	_, listed := c.chain.Current().People[c.config.Person]
	return listed
}

// actingSignIn returns the sign-in by which the client sees the policy. Somebody with a listed key goes on without one
// that no longer counts. Anybody else is still who it says, so that they are told to sign in again.
func (c *Client) actingSignIn() *policy.SignIn {
	s := c.SignedIn()
	if s != nil && (s.Listed || c.joinedAsListed()) && (c.signIn.refused || c.Clock() >= s.Until) {
		return nil
	}
	return s
}

// SignsByListedKey reports whether the client can sign without a sign-in.
func (c *Client) SignsByListedKey() bool {
	_, listed := c.chain.Current().People[c.Person()]
	return listed && !c.actingSignIn().ProvidersWord()
}

// Owns reports whether a request is the person's own. Where both have signed in, it goes by who they are at the
// provider: a name may pass to somebody else.
func (c *Client) Owns(r Request) bool {
	if s := c.SignedIn(); s != nil && r.SignedIn != nil && (s.Person.FromDirectory() || r.Person.FromDirectory()) {
		return s.SameSubject(r.SignedIn)
	}
	return r.Person == c.Person()
}

// CanCertify reports whether the client can name further keys under a request of the person's. Of keys that the policy
// does not list, only the one that asked can.
func (c *Client) CanCertify(r Request) bool {
	s := c.actingSignIn()
	return r.Person == c.Person() && (!s.ProvidersWord() || s.Key == r.Signer.Key)
}

// MayOwn reports whether a request that brokers list under a name can be the person's own. Leaving out the others
// before they are verified saves asking their providers.
func (c *Client) MayOwn(person statement.Person) bool {
	return person == c.Person() || (person.FromDirectory() && c.SignedIn() != nil)
}
