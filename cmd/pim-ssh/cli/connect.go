package cli

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/keys"
)

// Settings is the content of config.json: the user's name and signing key.
type Settings struct {
	Person statement.Person `json:"person,omitzero"` // if empty, the SSO login determines the user
	Key    string           `json:"key,omitzero"`    // a key name that keys.Finder understands
}

// Connection is an Env plus a client for the deployment that the user has joined.
type Connection struct {
	*Env
	*client.Client
	Grants   keys.Grants
	Settings Settings

	admin adminWindows
}

// Clock returns the current time in whole seconds.
func (c *Connection) Clock() statement.Time { return c.Env.Clock() }

// Connect opens the deployment that the user has joined, and updates its policy from a broker.
func (e *Env) Connect(ctx context.Context) (*Connection, error) {
	c, err := e.Offline()
	if err != nil {
		return nil, err
	}
	if err := c.Update(ctx); err != nil {
		return nil, err
	}
	return c, nil
}

// Connected returns a cobra RunE function that connects to the brokers and then calls run.
//
// Do not use it for a command that validates its flags. Validate first and then call Connect, so that a usage error has
// the same exit code whether or not a broker answers.
func (e *Env) Connected(run func(ctx context.Context, c *Connection, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := e.Connect(cmd.Context())
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// Read makes one API call as the user, such as (*api.Client).Whoami. The answer is unverified.
func (c *Connection) Read[T any](ctx context.Context, call func(*api.Client, context.Context) (T, error)) (none T, _ error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return none, err
	}
	return call(brokers, ctx)
}

// ConnectOrOffline tries Connect, and falls back to Offline if no broker answers. It is for commands that only need to
// read the policy.
func (e *Env) ConnectOrOffline(ctx context.Context) (*Connection, error) {
	c, err := e.Connect(ctx)
	if broker.KindOf(err) != broker.Unavailable {
		return c, err
	}
	e.Term.Warn("no broker is reachable; using the last policy revision saved on this computer")
	return e.Offline()
}

// Offline opens the deployment that the user has joined from its saved state, without contacting a broker.
func (e *Env) Offline() (*Connection, error) {
	settings, unset := e.ReadSettings()
	config, err := e.ClientConfig(settings)
	if err != nil {
		return nil, err
	}
	c, err := client.Open(config)
	if err = cmp.Or(err, unset); err != nil {
		return nil, err
	}
	return e.connection(c, settings), nil
}

func (e *Env) connection(c *client.Client, settings Settings) *Connection {
	c = c.SignWith(e.SigningKey)
	e.client = c
	return &Connection{Env: e, Client: c, Settings: settings,
		Grants: keys.Grants{Client: c, Dir: e.RuntimeDir, SavedHosts: e.SavedHosts, Socket: e.Getenv("SSH_AUTH_SOCK")}}
}

// ClientConfig returns the client configuration for the user named in settings.
func (e *Env) ClientConfig(settings Settings) (client.Config, error) {
	state, err := e.StateDir()
	return client.Config{Dir: state, Person: settings.Person, Keys: e.Keys(settings.Key), SessionFile: e.sessionFile,
		Broker: e.Getenv("PIM_SSH_BROKER"), Info: e.Term.Info, Warn: e.Term.Warn, Now: e.Now, Random: e.Random}, err
}

func (e *Env) sessionFile() (string, error) {
	dir, err := e.RuntimeDir()
	return filepath.Join(dir, "session"), err
}

// Keys returns a finder for the user's SSH keys. name is the path or fingerprint of the default key, which the user
// chose when they joined. If name is empty, any key may be used.
func (e *Env) Keys(name string) keys.Finder {
	return keys.Finder{Default: name, Socket: e.Getenv("SSH_AUTH_SOCK"), Home: e.Getenv("HOME"), NoInput: e.NoInput,
		Term: e.Term, MoreSockets: sync.OnceValue(func() []string { return keys.IdentityAgents(e.Getenv) })}
}

// ReadSettings reads config.json.
func (e *Env) ReadSettings() (Settings, error) {
	dir, err := e.ConfigDir()
	if err != nil {
		return Settings{}, err
	}

	path := filepath.Join(dir, "config.json")
	data, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Settings{}, Invalid(client.ErrNotJoined.Hint, "this computer has not joined a deployment: %s does not exist", path)
	}
	if err != nil {
		return Settings{}, err
	}

	var s Settings
	if err := statement.DecodeStrict(text.Decode(data), &s); err != nil {
		return Settings{}, Invalid(client.ErrNotJoined.Hint, "%s: %v", path, err)
	}
	s.Key = e.movedKey(s.Key)
	return s, nil
}

// movedKey handles a home directory that has moved. If name is a missing file under a .ssh directory, and the same file
// exists under the current ~/.ssh, it returns the new path. Otherwise it returns name.
func (e *Env) movedKey(name string) string {
	_, below, inSSHDir := strings.Cut(filepath.ToSlash(name), "/.ssh/")
	if !inSSHDir {
		return name
	}
	moved := filepath.Join(e.Getenv("HOME"), ".ssh", below)
	if !filecheck.Exists(name) && filecheck.Exists(moved) {
		return moved
	}
	return name
}

// WriteSettings writes config.json.
func (e *Env) WriteSettings(s Settings) error {
	dir, err := e.ConfigDir()
	if err != nil {
		return err
	}
	data, err := json.Marshal(s, jsontext.Multiline(true))
	if err != nil {
		return fmt.Errorf("config.json: %w", err)
	}
	return WriteFile(filepath.Join(dir, "config.json"), append(data, '\n'), 0o600)
}

// Oversees reports whether the user is an operator, auditor or steward, and so may see the hosts' status reports.
func (c *Connection) Oversees() bool {
	doc := c.Policy()
	return doc.Operator(c.Person()) || doc.Auditor(c.Person()) || doc.Steward(c.Person())
}

// EligibleRoles returns the roles that the user is eligible for, sorted.
func (c *Connection) EligibleRoles() []statement.RoleName {
	doc := c.Policy()
	return lists.Keep(lists.SortedKeys(doc.Roles), func(name statement.RoleName) bool { return doc.Eligible(c.Person(), name) })
}

// OwnAccount returns the user's personal account on hosts. A workload identity has none, and an SSO user may have none.
func (c *Connection) OwnAccount() statement.Account {
	entry, _ := c.Policy().Entry(c.Person())
	return entry.Account
}

// DeploymentName is the name in the policy, or else the start of the deployment's ID.
func (c *Connection) DeploymentName() string {
	if name := c.Policy().Name; name != "" {
		return name
	}
	return "deployment " + c.Chain().Deployment().String()[:8]
}
