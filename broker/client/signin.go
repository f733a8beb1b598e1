package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
)

// SignIn is an SSO session: an identity provider's token, and the key that it is bound to. The token is useless without
// that key.
type SignIn struct {
	statement.SignIn `json:",embed"`
	Key              statement.Key    `json:"key"`
	KeyName          string           `json:"key_name,omitzero"` // the name under which Config.Keys finds Key
	Machine          statement.Person `json:"machine,omitzero"`  // the token's workload identity; "" for a user
}

// signInFile, in Config.Dir, holds the latest SSO session. UseSignIn verified its token before it was saved.
const signInFile = "sign-in"

// ownSignIn is the client's SSO session, with its token's claims as evaluated under one policy revision.
type ownSignIn struct {
	SignIn
	under   statement.PolicyRef
	claims  *policy.SignIn   // the token's claims; nil if err is set
	view    *policy.Document // the policy with the token's claims applied
	err     error            // why the revision does not accept the token
	signer  ssh.Signer       // the signer for Key, cached once it is found
	refused bool             // brokers refused the session, so the user continues with a listed key
}

// UseSignIn verifies an SSO token with its provider's keys, and makes the client act as the user that it names. If
// Config.Person is a user in the policy, the token must be theirs. Call SaveSignIn to keep the session.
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

// readSignIn checks the claims of an SSO session's token against the current policy, and returns them. It does not
// verify the token's signature, or check whether the session has expired.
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

// SaveSignIn saves the SSO session that UseSignIn accepted, so that Open can load it.
func (c *Client) SaveSignIn() error {
	if c.signIn == nil {
		return errors.New("no SSO session to save")
	}
	return c.writeJSON(signInFile, c.signIn.SignIn)
}

// loadSignIn loads the saved SSO session, if any. A damaged file only causes a warning, so that a listed key keeps
// working.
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

// ForgetSignIn deletes the saved SSO session, and the temporary key that signs API reads under that session. Existing
// grants are not affected.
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

// LastSignIn returns the client's SSO session, even if it has expired or the policy no longer accepts it.
func (c *Client) LastSignIn() (SignIn, bool) {
	if c.signIn == nil {
		return SignIn{}, false
	}
	return c.signIn.SignIn, true
}

// SignedIn returns the claims of the client's SSO session under the current policy, or nil. The session may have
// expired.
func (c *Client) SignedIn() *policy.SignIn {
	s := c.signIn
	if s == nil {
		return nil
	}
	if s.under != c.chain.Ref() {
		s.under = c.chain.Ref()
		s.claims, s.err = c.readSignIn(s.SignIn)
		s.view = c.chain.Current().As(s.claims)
	}
	return s.claims
}

func (c *Client) joinedAsListed() bool {
	_, listed := c.chain.Current().People[c.config.Person]
	return listed
}

// actingSignIn returns the SSO session that the client should use, or nil. If the session has expired or brokers have
// refused it, the result depends on the user. For a user with a key in the policy it is nil, so that they continue with
// that key. For anyone else it is the unusable session, so that they are later told to log in again.
func (c *Client) actingSignIn() *policy.SignIn {
	s := c.SignedIn()
	if s != nil && (s.Listed || c.joinedAsListed()) && (c.signIn.refused || c.Clock() >= s.Until) {
		return nil
	}
	return s
}

// SignsByListedKey reports whether the client signs with a key that the policy lists, and so needs no SSO session.
func (c *Client) SignsByListedKey() bool {
	_, listed := c.chain.Current().People[c.Person()]
	return listed && !c.actingSignIn().ProvidersWord()
}

// Owns reports whether a request is the user's own. For SSO users it compares subjects at the identity provider,
// because a name can be reassigned to somebody else.
func (c *Client) Owns(r Request) bool {
	if s := c.SignedIn(); s != nil && r.SignedIn != nil && (s.Person.FromDirectory() || r.Person.FromDirectory()) {
		return s.SameSubject(r.SignedIn)
	}
	return r.Person == c.Person()
}

// CanCertify reports whether this client may request certificates for additional keys under the request's grant. The
// request must be the user's own. If the client's key is not listed in the policy, it must also be the key that signed
// the request.
func (c *Client) CanCertify(r Request) bool {
	s := c.actingSignIn()
	return r.Person == c.Person() && (!s.ProvidersWord() || s.Key == r.Signer.Key)
}

// MayOwn reports whether a request that brokers list under this name could be the user's own. Filtering with it before
// verification avoids fetching keys from other users' identity providers.
func (c *Client) MayOwn(person statement.Person) bool {
	return person == c.Person() || (person.FromDirectory() && c.SignedIn() != nil)
}
