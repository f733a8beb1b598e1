package breakglasskit

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json/v2"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Kit is all that stock ssh needs for break-glass. It holds no secret.
type Kit struct {
	revision uint64
	made     statement.Time
	console  policy.ConsoleMode
	keyType  statement.KeyType // the key type that the deployment's grants use
	policy.Breakglass
	Hosts []Host
}

// Host is a host that a kit covers.
type Host struct {
	Name      statement.HostName
	Addresses []string // IP addresses, or names that did not resolve, as host or [host]:port
	keys      []statement.Key
	// inPool is set for a host in a pool. Such a host could claim any address, so the kit's known_hosts lists its keys
	// only under its name.
	inPool bool
}

// viaScript is the kit's "via" script, which connects through a bastion.
//
//go:embed via.sh
var viaScript string

// RemoveOldSheet deletes hosts.txt and hosts.html, the second page of instructions, if an earlier kit left them in dir.
// It checks their title first, so that it never deletes unrelated files with those names.
func RemoveOldSheet(env *cli.Env, dir string) {
	for _, name := range []string{"hosts.txt", "hosts.html"} {
		data, _ := readKitFile(dir, name) // usually there is no such file
		if !strings.Contains(string(data), secondSheetTitle) {
			continue
		}
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			env.Term.Warn("the kit still has an outdated sheet: %s", err)
		}
	}
}

// HostNames returns the names of the hosts that the kit covers.
func (k Kit) HostNames() []statement.HostName {
	var names []statement.HostName
	for _, host := range k.Hosts {
		names = append(names, host.Name)
	}
	return names
}

// New creates a break-glass kit for the named hosts. If names is empty, the kit covers all hosts that are not in a
// pool. New does not contact a broker.
func New(ctx context.Context, env *cli.Env, names []string) (Kit, error) {
	c, err := env.Offline()
	if err != nil {
		return Kit{}, err
	}
	chosen, doc, err := chooseHosts(c, names)
	if err != nil {
		return Kit{}, err
	}

	k := Kit{revision: doc.Revision, made: env.Clock(), console: doc.Console, Breakglass: *doc.Breakglass,
		keyType: doc.GrantKeyType()}
	resolved := readAddresses(env)
	for _, host := range chosen {
		k.Hosts = append(k.Hosts, Host{host.Token.Name, resolveAddresses(ctx, env, host, resolved), host.Keys,
			host.Token.Pool != ""})
	}
	return k, writeAddresses(env, resolved)
}

// resolveTimeout is how long DNS may take for one name. In an emergency DNS may be what is broken.
const resolveTimeout = 3 * time.Second

// addresses caches the latest DNS answer for each name.
type addresses map[string][]string

// readAddresses loads the cache that writeAddresses saved. If it is unreadable, the result is empty and the names are
// simply resolved again.
func readAddresses(env *cli.Env) addresses {
	known := addresses{}
	path, err := env.StatePath("addresses")
	if err != nil {
		return known
	}
	data, err := os.ReadFile(path)
	if err == nil && statement.DecodeStrict(data, &known) == nil && known != nil {
		return known
	}
	return addresses{}
}

func writeAddresses(env *cli.Env, known addresses) error {
	path, err := env.StatePath("addresses")
	if err != nil {
		return err
	}
	data, err := json.Marshal(known, json.Deterministic(true))
	if err != nil {
		return err
	}
	return cli.WriteFile(path, data, 0o600)
}

// resolveAddresses turns a host's names into addresses, so that ssh finds it without DNS.
func resolveAddresses(ctx context.Context, env *cli.Env, host client.Host, known addresses) []string {
	var found []string
	for _, dial := range host.Token.Addresses {
		name, port := hostaddr.Split(dial)
		if net.ParseIP(name) != nil {
			found = append(found, dial)
			continue
		}

		limited, cancel := context.WithTimeout(ctx, resolveTimeout)
		resolved, err := env.LookupHost(limited, name)
		cancel()
		switch {
		case slices.Contains(resolved, "127.0.1.1"): // Debian's address for a machine's own name
			env.Term.Warn("the kit will depend on DNS to reach %s, which is this computer; create it on another one", name)
			resolved = []string{name}
		case err == nil:
			known[name] = resolved
		case len(known[name]) > 0:
			resolved = known[name]
		default:
			env.Term.Warn("the kit will depend on DNS to reach %s: cannot resolve %s: %s",
				host.Token.Name, name, err)
			resolved = []string{name}
		}

		for _, address := range resolved {
			if port != "" {
				address = "[" + address + "]:" + port
			}
			found = append(found, address)
		}
	}

	slices.SortStableFunc(found, func(a, b string) int { // IPv4 first
		return cmp.Compare(strings.Count(a, ":"), strings.Count(b, ":"))
	})
	return slices.Compact(found)
}

// Files returns the files of the folder by name.
func (k Kit) Files() map[string]string {
	page, rest := k.page()
	files := k.filesForSSH()
	files["page.txt"] = page.text()
	files["page.html"] = page.html()
	if rest != nil {
		files["hosts.txt"] = rest.text()
		files["hosts.html"] = rest.html()
	}
	return files
}

func (k Kit) filesForSSH() map[string]string {
	return map[string]string{"ssh_config": k.sshConfig(), "known_hosts": k.knownHosts(), "via": viaScript}
}

// sshConfig returns the kit's ssh_config. It is used with ssh -F, so the user's own configuration is ignored. A listed
// host must present its listed key. For a host that was added later, ssh asks for the fingerprint and saves the answer
// to /dev/null, not to the kit.
func (k Kit) sshConfig() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Break-glass kit, policy revision %d, %s. Use it from this directory; see page.txt.\n",
		k.revision, k.made)
	for _, host := range k.Hosts {
		address, port := hostaddr.Split(host.Addresses[0])
		fmt.Fprintf(&b, "Host %s\n    HostName %s\n    HostKeyAlias %[1]s\n", host.Name, address)
		if len(host.keys) > 0 {
			b.WriteString("    StrictHostKeyChecking yes\n")
		}
		if port != "" {
			fmt.Fprintf(&b, "    Port %s\n", port)
		}
	}

	b.WriteString(`Host *
    User ` + string(policy.BreakglassAccount) + `
    IdentitiesOnly yes
    PreferredAuthentications publickey
    UserKnownHostsFile /dev/null known_hosts
    GlobalKnownHostsFile /dev/null
    StrictHostKeyChecking ask
    UpdateHostKeys no
    CheckHostIP no
    ControlPath none
    ConnectTimeout 20
    ServerAliveInterval 20
    LogLevel VERBOSE
`)
	return b.String()
}

func (k Kit) knownHosts() string {
	var b strings.Builder
	for _, host := range k.Hosts {
		b.WriteString(host.knownHosts())
	}
	return b.String()
}

func (h Host) knownHosts() string {
	names := []string{string(h.Name)}
	if !h.inPool {
		names = append(names, h.Addresses...)
	}
	return hostaddr.KnownHosts(names, h.keys)
}

// lastingHosts returns the sorted names of the hosts that a kit covers by default. It leaves out hosts in pools, which
// would soon make the kit stale.
func lastingHosts(known map[statement.HostName]client.Host) []statement.HostName {
	return slices.DeleteFunc(lists.SortedKeys(known),
		func(name statement.HostName) bool { return known[name].Token.Pool != "" })
}

// hostKeyTypes returns the types of host keys in the order in which the sheet's command asks for them. A deployment
// that uses ECDSA may have machines in FIPS mode, which refuse Ed25519. Other types are added only for a host that needs
// them, because the command must be typed, and an ssh that does not know one name refuses the whole list.
func (k Kit) hostKeyTypes() []string {
	types := map[statement.KeyType][]string{
		statement.Ed25519: {ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoRSA},
		statement.P256:    {ssh.KeyAlgoECDSA256, ssh.KeyAlgoRSA, ssh.KeyAlgoED25519},
		statement.P384:    {ssh.KeyAlgoECDSA384, ssh.KeyAlgoRSA, ssh.KeyAlgoED25519},
	}[cmp.Or(k.keyType, statement.Ed25519)]
	for _, h := range k.Hosts {
		if len(h.keys) > 0 && !slices.ContainsFunc(h.keys, func(key statement.Key) bool { return slices.Contains(types, key.Type()) }) {
			types = append(types, h.keys[0].Type())
		}
	}
	return types
}

// fingerprint returns the host key fingerprint that the sheet's command shows, given the result of hostKeyTypes.
func (h Host) fingerprint(types []string) string {
	for _, name := range types {
		if i := slices.IndexFunc(h.keys, func(key statement.Key) bool { return key.Type() == name }); i >= 0 {
			return h.keys[i].Fingerprint()
		}
	}
	return ""
}

// WriteForSSH writes the kit's files for ssh, such as known_hosts, to dir.
func (k Kit) WriteForSSH(dir string) error {
	for name, text := range k.filesForSSH() {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

var errNoCustodians = cli.Missing("pim-ssh breakglass keygen NAME for each custodian, then: "+CustodiansExample,
	"break-glass access is not configured: the policy has no custodians")

// CustodiansExample is the command that hints suggest for adding custodians to the policy.
const CustodiansExample = "pim-ssh breakglass custodians c1.pub c2.pub c3.pub"
