package breakglass

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/term"
)

// custodianAgent is a temporary ssh-agent that offers ssh the keys of several custodians. The keys come from files and
// from ssh-agents that custodians have forwarded, which plain ssh cannot combine by itself. custodianAgent asks for
// each passphrase once, and keeps the keys in memory.
type custodianAgent struct {
	*cli.Env
	agent.ExtendedAgent // in-memory keyring for the keys that were loaded from files
	kit                 breakglasskit.Kit
	via                 string // the bastion argument for the kit's "via" script; empty for a direct connection
	dir                 string // temporary directory for the kit, the socket and identity files; close removes it
	identities          map[policy.CustodianName]string
	agents              map[statement.Key]*keys.Agent // for each custodian's key, the ssh-agent that holds it
	listener            net.Listener
}

// gatherCustodians starts a custodianAgent, and collects keys until it has as many as the policy requires.
func gatherCustodians(ctx context.Context, env *cli.Env, k breakglasskit.Kit, flags sessionFlags) (*custodianAgent, error) {
	runtime, err := env.RuntimeDir()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(runtime, "open-")
	if err != nil {
		return nil, err
	}

	a := &custodianAgent{Env: env, ExtendedAgent: agent.NewKeyring().(agent.ExtendedAgent), kit: k, dir: dir,
		via: flags.via, identities: map[policy.CustodianName]string{}, agents: map[statement.Key]*keys.Agent{}}
	if err = k.WriteForSSH(dir); err == nil {
		err = a.listen()
	}
	if err == nil {
		err = a.gather(ctx, flags.keys)
	}
	if err != nil {
		a.close()
		return nil, err
	}
	return a, nil
}

func (a *custodianAgent) close() {
	if a.listener != nil {
		a.listener.Close()
	}
	for _, connected := range a.agents {
		connected.Close()
	}
	os.RemoveAll(a.dir)
}

func (a *custodianAgent) socket() string { return filepath.Join(a.dir, "agent") }

func (a *custodianAgent) listen() error {
	if a.Windows {
		return cli.Invalid("use the ssh command in recovery-key.txt; or pim-ssh breakglass kit, then use the ssh command in page.txt",
			"this command does not work on Windows: ssh there cannot use the socket that provides the custodians' keys")
	}

	listener, err := net.Listen("unix", a.socket())
	if err != nil {
		return err
	}
	a.listener = listener

	go func() { // exits when the listener is closed
		for {
			connection, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer connection.Close()
				agent.ServeAgent(a, connection)
			}()
		}
	}()
	return nil
}

// gather collects custodians' keys from the given key files, and from the ssh-agents on this machine. It prompts for
// more files until it has enough keys.
func (a *custodianAgent) gather(ctx context.Context, files []string) error {
	for _, path := range files {
		if err := a.addFile(ctx, path); err != nil {
			return err
		}
	}

	for {
		a.addAgents()
		if len(a.identities) >= a.kit.Needed {
			return nil
		}

		a.Term.Info("%d of %d custodians are present%s. A remote custodian can run ssh -A %s@THIS-MACHINE and stay logged in",
			len(a.identities), a.kit.Needed, a.present(), cmp.Or(a.Getenv("USER"), "USER"))
		path, err := a.Term.Ask(ctx, "enter another custodian's key file, or press Enter to search the ssh-agents again")
		if errors.Is(err, term.ErrNoInput) {
			return cli.Usage("add more keys with --key FILE", "%d of %d custodians are present%s: %v", len(a.identities),
				a.kit.Needed, a.present(), err)
		}
		if err != nil {
			return err
		}
		if path != "" {
			if err := a.addFile(ctx, a.typedPath(path)); err != nil {
				a.Term.Warn("%s", err)
			}
		}
	}
}

// typedPath strips quotes and expands ~ in a path that was typed at the prompt, where no shell does so.
func (a *custodianAgent) typedPath(path string) string {
	path = strings.Trim(path, `"' `)
	if rest, is := strings.CutPrefix(path, "~/"); is {
		return filepath.Join(a.Getenv("HOME"), rest)
	}
	return path
}

// present lists the custodians whose keys have been collected, as in " (c1, c2)".
func (a *custodianAgent) present() string {
	names := cli.Names(a.identities)
	if len(names) == 0 {
		return ""
	}
	return " (" + strings.Join(names, ", ") + ")"
}

// addFile adds a custodian's key file, and prompts for its passphrase. For a security key, ssh does the prompting
// later.
func (a *custodianAgent) addFile(ctx context.Context, path string) error {
	file, err := keys.OpenFile(ctx, a.Term, path)
	if err != nil {
		return err
	}
	name, is := a.kit.Custodian(file.Key)
	if !is {
		return cli.Denied("use the key of one of: "+cli.List(a.kit.CustodianNames()), "%s (%s) is not a custodian's key", path,
			file.Key.Fingerprint())
	}
	if a.identities[name] != "" {
		return nil
	}

	data, err := bounded.ReadFile(file.Path)
	if err != nil {
		return cli.Invalid("specify the private key, not the .pub file", "%v", err)
	}
	if file.Key.SecurityKey() { // make a private copy: ssh ignores a key file that others can read, as on a USB stick
		a.identities[name] = filepath.Join(a.dir, string(name)+".key")
		return os.WriteFile(a.identities[name], data, 0o600)
	}

	private, err := ssh.ParseRawPrivateKey(data)
	if _, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		private, err = a.decrypt(ctx, name, data)
	}
	if err == nil {
		err = a.Add(agent.AddedKey{PrivateKey: private, Comment: string(name)})
	}
	if err != nil {
		return err
	}
	return a.identify(name, file.Key)
}

// passphraseAttempts is how many tries a custodian has to enter the right passphrase.
const passphraseAttempts = 3

func (a *custodianAgent) decrypt(ctx context.Context, name policy.CustodianName, data []byte) (any, error) {
	for range passphraseAttempts {
		passphrase, err := a.Term.Passphrase(ctx, fmt.Sprintf("passphrase for %s", name))
		if err != nil {
			return nil, err
		}
		private, err := ssh.ParseRawPrivateKeyWithPassphrase(data, passphrase)
		if err == nil {
			return private, nil
		}
		a.Term.Warn("wrong passphrase for %s", name)
	}
	return nil, cli.Denied("use another custodian's key", "cannot decrypt the key of %s: too many wrong passphrases", name)
}

// identify writes a custodian's public key to an identity file. Passing that file to ssh -i makes ssh ask this agent to
// sign with the key.
func (a *custodianAgent) identify(name policy.CustodianName, key statement.Key) error {
	path := filepath.Join(a.dir, string(name)+".pub")
	a.identities[name] = path
	return os.WriteFile(path, []byte(string(key)+"\n"), 0o600)
}

// addAgents adds any custodians' keys found in the user's ssh-agent, and in ssh-agents that were forwarded into other
// logins to the same account.
func (a *custodianAgent) addAgents() {
	sockets := append([]string{a.Getenv("SSH_AUTH_SOCK")}, keys.IdentityAgents(a.Getenv)...)
	for _, pattern := range []string{"/tmp/ssh-*/agent.*", filepath.Join(os.TempDir(), "ssh-*", "agent.*"),
		filepath.Join(a.Getenv("HOME"), ".ssh", "agent", "*")} {
		found, _ := filepath.Glob(pattern) // the patterns are well formed
		sockets = append(sockets, slices.DeleteFunc(found, func(socket string) bool {
			return a.CheckPrivate(filepath.Dir(socket)) != nil
		})...)
	}

	for _, socket := range sockets {
		connected, err := keys.DialAgent(socket)
		if err == nil && !a.addAgent(connected) {
			connected.Close()
		}
	}
}

// addAgent searches an ssh-agent for custodians' keys that have not been collected yet, and adds them. It reports
// whether it added any.
func (a *custodianAgent) addAgent(connected *keys.Agent) bool {
	held, err := connected.List()
	added := false
	for _, one := range held {
		public, unfit := ssh.ParsePublicKey(one.Blob)
		if err != nil || unfit != nil {
			continue
		}
		key, err := statement.KeyOf(public)
		if name, is := a.kit.Custodian(key); err == nil && is && a.identities[name] == "" &&
			a.identify(name, key) == nil {
			a.agents[key] = connected
			added = true
		}
	}
	return added
}

// List returns the custodians' keys to ssh.
func (a *custodianAgent) List() ([]*agent.Key, error) {
	all, err := a.ExtendedAgent.List()
	for key := range a.agents {
		all = append(all, &agent.Key{Format: key.Type(), Blob: key.Public().Marshal()})
	}
	return all, err
}

// Sign signs with a custodian's key.
func (a *custodianAgent) Sign(key ssh.PublicKey, data []byte) (*ssh.Signature, error) {
	return a.SignWithFlags(key, data, 0)
}

// SignWithFlags is Sign, with the algorithm that ssh chose.
func (a *custodianAgent) SignWithFlags(key ssh.PublicKey, data []byte,
	flags agent.SignatureFlags) (*ssh.Signature, error) {
	public, err := ssh.ParsePublicKey(key.Marshal()) // the agent library passes the key as an unparsed blob
	if err != nil {
		return nil, err
	}
	if canonical, err := statement.KeyOf(public); err == nil && a.agents[canonical] != nil {
		return a.agents[canonical].SignWithFlags(key, data, flags)
	}
	return a.ExtendedAgent.SignWithFlags(key, data, flags)
}

// ssh returns the command that runs the system's ssh to a host with these custodians' keys, in the same way as the
// printed instructions.
func (a *custodianAgent) ssh(ctx context.Context, custodians []policy.CustodianName, host statement.HostName,
	command ...string) *exec.Cmd {
	args := []string{"ssh", "-F", "ssh_config"}
	if a.via != "" {
		args = []string{"sh", "via", a.via}
	}
	args = append(args, "-o", "IdentityAgent="+a.socket())
	for _, name := range custodians {
		args = append(args, "-i", a.identities[name])
	}
	cmd := exec.CommandContext(ctx, args[0], slices.Concat(args[1:], []string{string(host)}, command)...)
	cmd.Dir = a.dir
	return cmd
}

// chosen returns the custodians whose keys are used to log in. If more are present than the policy requires, it takes
// the first in alphabetical order.
func (a *custodianAgent) chosen() []policy.CustodianName {
	return lists.SortedKeys(a.identities)[:a.kit.Needed]
}
