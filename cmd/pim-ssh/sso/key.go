package sso

import (
	"context"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// These files in the state directory hold the keys that this package creates. Each key is useless without a token that
// is bound to it.
const (
	UserKeyFile = "sign-in-key"
	JobKeyFile  = "job-key"
)

// ChooseKey picks the SSH key to which an SSO login is bound, and returns a SignIn with only the key set. In order of
// preference, it uses the key that the user named, a key that the policy lists, the previous login's key, or a key that
// pim-ssh creates.
//
// Reusing the previous key keeps earlier requests usable, because only the key that made a request can fetch its
// certificate.
func ChooseKey(ctx context.Context, c *cli.Connection, issuer statement.IssuerName, named string) (client.SignIn, error) {
	if named != "" {
		return namedKey(ctx, c, named)
	}

	last, hasLast := c.LastSignIn()
	if hasLast {
		_, err := c.Keys("").Find(ctx, last.KeyName, []statement.Key{last.Key})
		hasLast = err == nil && last.Machine == ""
	}

	reused := client.SignIn{Key: last.Key, KeyName: last.KeyName}
	if _, isListed := c.Policy().KeyOwner(last.Key); hasLast && isListed {
		return reused, nil
	}
	if listed, found := listedKey(ctx, c, issuer); found {
		return listed, nil
	}
	if hasLast {
		return reused, nil
	}
	return ownKey(ctx, c)
}

func namedKey(ctx context.Context, c *cli.Connection, name string) (client.SignIn, error) {
	if !strings.HasPrefix(name, "SHA256:") {
		return fileKey(ctx, c, name)
	}
	held, err := c.Keys("").InAgent()
	if err != nil {
		return client.SignIn{}, cli.Invalid("eval $(ssh-agent); ssh-add, or: pim-ssh login --key FILE", "%v", err)
	}
	for key := range held {
		if key.Fingerprint() == name {
			return client.SignIn{Key: key}, nil
		}
	}
	return client.SignIn{}, cli.Missing("ssh-add -l", "key %s is not in the ssh-agent", name)
}

func fileKey(ctx context.Context, c *cli.Connection, path string) (client.SignIn, error) {
	path, err := filepath.Abs(path) // later commands may run in another directory
	if err != nil {
		return client.SignIn{}, err
	}
	file, err := keys.OpenFile(ctx, c.Term, path)
	if err != nil {
		return client.SignIn{}, err
	}
	return client.SignIn{Key: file.Key, KeyName: file.Path}, nil
}

// listedKey returns the user's usual SSH key. If the settings name a key, it returns that key without consulting the
// policy.
//
// Otherwise it searches the ssh-agent for a key that the policy lists for the user. If the settings name no user
// either, it accepts the key of anyone who has an SSO identity at the given provider. It prefers an ordinary key,
// because a security key needs a touch for each signature.
func listedKey(ctx context.Context, c *cli.Connection, issuer statement.IssuerName) (client.SignIn, bool) {
	if c.Settings.Key != "" {
		chosen, err := namedKey(ctx, c, c.Settings.Key)
		return chosen, err == nil
	}
	held, _ := c.Keys("").InAgent() // empty if no ssh-agent is running
	var found client.SignIn
	for _, key := range lists.SortedKeys(held) {
		owner, isListed := c.Policy().KeyOwner(key)
		fits := owner == c.Settings.Person || (c.Settings.Person == "" && c.Policy().People[owner].Subjects[issuer] != "")
		if isListed && fits && (found.Key == "" || (found.Key.SecurityKey() && !key.SecurityKey())) {
			found.Key = key
		}
	}
	return found, found.Key != ""
}

func ownKey(ctx context.Context, c *cli.Connection) (client.SignIn, error) {
	path, err := c.StatePath(UserKeyFile)
	if err != nil {
		return client.SignIn{}, err
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		own, err := fileKey(ctx, c, path)
		if err != nil {
			return own, cli.Invalid("delete the key and log in again: rm "+path, "%v", err)
		}
		return own, nil
	}

	own, save, err := newKey(c, path)
	if err == nil {
		err = save()
	}
	if err == nil {
		c.Term.Info("created an SSH key for you: %s", path)
	}
	return own, err
}

// newKey generates a key, and returns a function that saves it at path.
func newKey(c *cli.Connection, path string) (made client.SignIn, save func() error, err error) {
	private, key, err := c.NewGrantKey() // sshd checks it at logins to the user's own account
	if err != nil {
		return made, nil, err
	}
	block, err := ssh.MarshalPrivateKey(private, "pim-ssh sign-in")
	save = func() error { return cli.WriteFile(path, pem.EncodeToMemory(block), 0o600) }
	return client.SignIn{Key: key, KeyName: path}, save, err
}

// NewSalt returns a random salt for the hash that binds a token to an SSH key; see statement.Commitment.
func NewSalt(random io.Reader) (string, error) {
	var salt [16]byte
	_, err := io.ReadFull(random, salt[:])
	return hex.EncodeToString(salt[:]), err
}
