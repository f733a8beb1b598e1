package draft

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json/v2"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/privileges"
)

// These are the hashes of two passwords: "own", which users type, and "other", which they do not know. They use MD5 so
// that sudo checks them quickly.
const ownHash, otherHash = "$1$s$B0nlb31gU0jz1VY/Q42ni0", "$1$s$SHA15lEYuWQ/ycnFibDNm/"

// probe is the script behind each command in /run/bin. It prints its user and working directory. Under NOEXEC it cannot
// run id, so the user is missing.
const probe = "#!/bin/sh\necho \"$(/usr/bin/id -un) in $(pwd -P)\"\n"

// machine is a directory with the /etc and /run of a simulated host, db1.
type machine struct {
	t   *testing.T
	dir string
}

func newMachine(t *testing.T) machine {
	t.Helper()
	m := machine{t, t.TempDir()}
	var passwd, shadow string
	for _, a := range []struct {
		name        string
		uid, gid    int
		hash, shell string
	}{
		{"root", 0, 0, otherHash, "sh"}, {"postgres", 110, 100, otherHash, "sh"}, {"app", 111, 100, "*", "false"},
		{"nagios", 112, 100, "*", "sh"}, {"sshd", 113, 100, "*", "false"}, {"debian", 1000, 100, "!", "sh"},
		{"alice", 1001, 100, ownHash, "sh"}, {"bob", 1002, 200, ownHash, "sh"}, {"carol", 1003, 100, ownHash, "sh"},
		{"dave", 1004, 100, "!", "sh"},
	} {
		passwd += fmt.Sprintf("%s:x:%d:%d::/run/home/%[1]s:/bin/%[4]s\n", a.name, a.uid, a.gid, a.shell)
		shadow += a.name + ":" + a.hash + ":19000::::::\n"
	}
	for path, text := range map[string]string{
		"/etc/passwd": passwd, "/etc/shadow": shadow, "/etc/shells": "/bin/sh\n", "/etc/hosts": "127.0.0.1 db1\n",
		"/etc/group":         "root:x:0:\nusers:x:100:\nops:x:200:alice\ndev:x:201:alice,carol,dave,debian\n",
		"/etc/nsswitch.conf": "passwd: files\ngroup: files\nshadow: files\nhosts: files\nnetgroup: files\n",
		"/etc/netgroup":      "net (db1,alice,) (db1,postgres,)\n",
		"/etc/pam.d/sudo":    "auth required pam_unix.so nodelay\naccount required pam_permit.so\nsession required pam_permit.so\n",
		"/run/bin/a":         probe, "/run/bin/b": probe, "/run/bin/c": probe, "/run/sshd/.keep": "",
	} {
		m.write(path, text, 0o755)
	}
	if err := os.Symlink("bin", m.dir+"/run/link"); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m machine) write(path, text string, mode os.FileMode) {
	m.t.Helper()
	path = filepath.Join(m.dir, path)
	for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)} {
		if err != nil {
			m.t.Fatal(err)
		}
	}
}

// run runs a script as root, with the machine's files and name, and without a network.
func (m machine) run(script string) string {
	m.t.Helper()
	cmd := exec.CommandContext(m.t.Context(), "unshare", "--mount", "--uts", "--net", "sh", "-c", `set -e
		hostname db1; mount --bind "$0/etc" /etc; mount --bind "$0/run" /run; mount -t tmpfs tmpfs /var; cd /; set +e
		`+script+"\ntrue", m.dir)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.t.Fatalf("this test needs root, for namespaces of its own: %v\n%s", err, out)
	}
	return string(out)
}

// inventory returns the machine as pim-ssh reads it from the JSON of pim-hostd.
func (m machine) inventory() hostprivileges.Host {
	m.t.Helper()
	found, err := privileges.Machine{Root: m.dir, Hostname: "db1", Now: time.Now, Limits: privileges.DefaultLimits(),
		Platform: configfiles.Debian()}.Inventory(m.t.Context())
	if err != nil {
		found.Unknown = []string{err.Error()}
	}
	var host hostprivileges.Host
	data, err := json.Marshal(found)
	if err == nil {
		err = json.Unmarshal(data, &host)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return host
}

func privateKeyOf(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func keyOf(name string) string {
	key, _ := ssh.NewPublicKey(privateKeyOf(name).Public()) // this cannot fail for an Ed25519 key
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

// drafted holds the policy and host settings of a draft, as text and parsed.
type drafted struct {
	text     string
	doc      policy.Document
	settings struct {
		Exempt []struct {
			Account, As        string
			Commands, Patterns []string
		}
		ExemptKeys []struct{ Account, Key, Command, From string } `yaml:"exempt_keys"`
	}
}

// draftOf drafts a policy for the hosts, and the settings for db1. It fails the test if either cannot be read back.
func draftOf(t *testing.T, hosts ...hostprivileges.Host) drafted {
	t.Helper()
	d := New(hosts, Options{})
	broker := fmt.Sprintf(`b1: {address: "b1:7443", identity: %q, ca: %q, log: %q}`, keyOf("1"), keyOf("2"), keyOf("3"))
	got := drafted{text: d.Policy(d.Humans()[:2], []string{broker})}
	var err error
	if got.doc, err = policyfile.Read("policy.yaml", []byte(got.text)); err == nil {
		err = yaml.Load([]byte("---\n"+d.Settings("db1")), &got.settings, yaml.WithKnownFields())
	}
	got.text += d.Settings("db1")
	if err != nil {
		t.Fatalf("%v\n%s", err, got.text)
	}
	return got
}

// permission is a command that a draft lets an account run.
type permission struct {
	caller, as, command string
	ownPassword         bool // the caller is a human, who can type their own password
}

func (g permission) String() string { return g.caller + " (" + g.as + ") " + g.command }

func (d drafted) permissions() []permission {
	var all []permission
	for _, role := range d.doc.Roles {
		var callers []permission
		for _, person := range d.doc.Members(role.Eligible) {
			callers = append(callers, permission{caller: string(d.doc.People[person].Account), ownPassword: true})
		}
		for _, service := range role.Active {
			callers = append(callers, permission{caller: string(service.Who)})
		}
		if role.SudoFrom != "" {
			callers = []permission{{caller: string(role.SudoFrom)}}
		}
		for _, g := range callers {
			for _, rule := range role.Sudo {
				for _, command := range rule.Commands {
					g.as = string(rule.As)
					g.command = string(command)
					all = append(all, g)
				}
			}
		}
	}
	for _, e := range d.settings.Exempt {
		for _, command := range slices.Concat(e.Commands, e.Patterns) {
			all = append(all, permission{caller: e.Account, as: e.As, command: command})
		}
	}
	slices.SortFunc(all, func(a, b permission) int { return strings.Compare(a.String(), b.String()) })
	return slices.Compact(all)
}
