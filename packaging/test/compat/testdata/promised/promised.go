// Package promised is frozen code of somebody else that uses every name which go doc ./broker/client showed in 0.7.0.
// Later builds must compile it as it is. When a release shows more names, add a file that uses them.
package promised

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"errors"
	"io"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The constants, variables and functions in the package's index.
const (
	_ statement.Seconds = client.FilingLife
	_ client.Touch      = client.NoTouch
	_ client.Touch      = client.Touched
	_ client.Touch      = client.Verified
)

var (
	_ = []error{client.ErrArgument, client.ErrNoProposals, client.ErrNotJoined}

	_ func(string) string                                        = client.BareID
	_ func(string) error                                         = client.CheckID
	_ func([]statement.Proof) ([]byte, error)                    = client.FormatChainFile
	_ func(dir, name string) bool                                = client.HasSeenHost
	_ func(string) time.Time                                     = client.HostsSeenAt
	_ func(io.Reader) (ed25519.PrivateKey, statement.Key, error) = client.NewKey
	_ func(uint64) error                                         = client.Overtaken
	_ func([]byte) ([]statement.Proof, error)                    = client.ParseChainFile
	_ func(ed25519.PrivateKey) (statement.Key, error)            = client.PublicKey
	_ func([]byte) (policy.Chain, error)                         = client.ReadChain
	_ func(string) []string                                      = client.SeenHostNames
	_ func([]statement.Proof) (policy.Chain, error)              = client.VerifyChain

	_ func(context.Context, statement.Kind, []byte, ssh.Signer) (statement.Proof, error) = client.SignPayload
	_ func(*policy.Document, client.Draft, client.Tap) (statement.Person, error)         = client.WhoTapped

	_ func(context.Context, client.Config) (*client.Client, error) = client.Connect
	_ func(client.Config, []byte) (*client.Client, error)          = client.Join
	_ func(client.Config) (*client.Client, error)                  = client.Open
)

// The types in the package's index.
var (
	_ client.Announced
	_ client.Changes
	_ client.Decision
	_ client.Earlier
	_ client.EarlierGrant
	_ client.EarlierReport
	_ client.FoundHosts
	_ client.Host
	_ client.Proposal
	_ client.SignInNeed
	_ error = &client.SignInError{}

	_ client.Interactive   = keyring(nil)
	_ client.Keys          = keyring(nil)
	_ client.PayloadSigner = keyring(nil)
)

// keyring stands for a program's own implementation of the package's interfaces.
type keyring interface {
	Interactive()
	Signer(ctx context.Context, name string, accepted []statement.Key, touch client.Touch) (ssh.Signer, error)
	SignPayload(ctx context.Context, kind statement.Kind, payload []byte) (statement.Proof, error)
}

// The methods that the package's comment and the manual name.
var (
	_ func(*client.Client) error                                 = (*client.Client).Pin
	_ func(*client.Client, statement.Person) *client.Client      = (*client.Client).For
	_ func(*client.Client, context.Context) (*api.Client, error) = (*client.Client).API
	_ func(*client.Client) (crypto.Signer, statement.Key, error) = (*client.Client).NewGrantKey

	_ func(*client.Client, context.Context, client.SignIn) (*policy.SignIn, error)               = (*client.Client).UseSignIn
	_ func(*client.Client, context.Context, broker.Grant, statement.HostName) (api.Login, error) = (*client.Client).Login
)

// Unverified returns the fields that the package's comment calls unverified.
func Unverified(r client.Request) (api.RequestView, *broker.Ended) { return r.View, r.Dossier.Ended }

// KindOfRefusal reads a refusal as the package's comment describes.
func KindOfRefusal(err error) broker.Kind {
	if refusal, is := errors.AsType[*broker.Error](err); is {
		return refusal.Kind
	}
	return ""
}
