//go:build root

package pamtest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"pim-ssh/pam/module/wire"
)

const principal = "pim-g-abcdefghijklmnopqrstuvwxy2"

const sshdConfig = `HostKey /etc/ssh/test_host_key
KexAlgorithms curve25519-sha256
UsePAM yes
StrictModes no
PasswordAuthentication no
KbdInteractiveAuthentication no
PermitRootLogin yes
PrintMotd no
Subsystem sftp internal-sftp
AuthorizedKeysFile none
Match User alice
	AuthorizedKeysFile /etc/ssh/test_keys
Match User postgres,pg2,root
	TrustedUserCAKeys /etc/ssh/test_ca.pub
	AuthorizedPrincipalsCommand /etc/pim-test/pim-principals %u %t %k %K
	AuthorizedPrincipalsCommandUser pim-principals
`

var builtHelper = sync.OnceValues(func() (string, error) {
	return Build(builds, Principals("/run/pim-ssh/principals.sock"), Strict)
})

// makeKeys returns a directory with a host key, a CA key, a client's key and its certificate.
var makeKeys = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(builds, "keys")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	for _, args := range [][]string{
		{"-t", "ed25519", "-N", "", "-f", "host"}, {"-t", "ed25519", "-N", "", "-f", "ca"},
		{"-t", "ed25519", "-N", "", "-f", "key"},
		{"-s", "ca", "-I", "test", "-n", principal, "-V", "-1m:+1d", "key.pub"},
	} {
		cmd := exec.Command("ssh-keygen", append([]string{"-q"}, args...)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("ssh-keygen %q: %w\n%s", args, err, out)
		}
	}
	return dir, nil
})

// loginHost is a sandbox with the module installed and an sshd. The accounts postgres and root need a grant.
type loginHost struct {
	*sandbox
	keys string // directory of the client's key and certificate
}

func newLoginHost(t testing.TB) loginHost {
	t.Helper()
	keys, err := makeKeys()
	must(t, err)
	h := loginHost{newInstalledSandbox(t), keys}
	h.enforce("postgres", "root")
	for from, to := range map[string]string{"host": "test_host_key", "ca.pub": "test_ca.pub", "key.pub": "test_keys"} {
		h.write("/etc/ssh/"+to, h.key(from), 0o644)
	}
	must(t, os.Chmod(h.path("/etc/ssh/test_host_key"), 0o600))
	h.write("/etc/ssh/test_config", sshdConfig, 0o600)
	helper, err := builtHelper()
	must(t, err)
	program, err := os.ReadFile(helper)
	must(t, err)
	h.write("/etc/pim-test/pim-principals", string(program), 0o755)
	h.write("/etc/passwd", passwd+"pim-principals:x:61050:61050::/:/usr/sbin/nologin\n", 0o644)
	return h
}

func (h loginHost) key(name string) string {
	h.t.Helper()
	b, err := os.ReadFile(filepath.Join(h.keys, name))
	must(h.t, err)
	return string(b)
}

// principals starts a fake agent at the socket of pim-principals.
func (h loginHost) principals(t testing.TB, do script) *fakeAgent {
	t.Helper()
	path := h.path("/run/pim-ssh/principals.sock")
	p := listen(t, path, do)
	must(t, os.Chown(path, 0, 61050))
	must(t, os.Chmod(path, 0o660))
	return p
}

// ssh logs in to a new sshd over a pipe, with the given ssh options, and runs command if there is one.
func (h loginHost) ssh(options []string, account string, command ...string) outcome {
	h.t.Helper()
	args := append([]string{"ssh", "-F", "none"}, options...)
	args = append(args, "-o", "ProxyCommand=/usr/sbin/sshd -i -f /etc/ssh/test_config -E /run/sshd.log", "-i", h.keys+
		"/key",
		"-o", "IdentitiesOnly=yes", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o",
		"LogLevel=ERROR",
		"-o", "BatchMode=yes", account+"@host")
	return h.run(append(args, command...)...)
}

// loginAndRun logs in without options and runs a command.
func (h loginHost) loginAndRun(account, command string) outcome {
	h.t.Helper()
	return h.ssh([]string{"-T"}, account, command)
}

func TestCertificateIsAvailableOnlyInOpenSessionPhase(t *testing.T) {
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	p := h.startAgent(t, allowing)
	h.write("/etc/pam.d/sshd", "account optional pam_exec.so log=/run/account.env /usr/bin/env\n"+
		h.read("/etc/pam.d/sshd"), 0o644)
	if got := h.loginAndRun("postgres", "id -un"); got.code != 0 || got.out != "postgres\n" {
		t.Fatalf("exit %d: %s\n%s", got.code, got.out, h.read("/run/sshd.log"))
	}
	if env := h.read("/run/account.env"); !strings.Contains(env, "PAM_TYPE=account") ||
		!strings.Contains(env, "SSH_AUTH_INFO_0=\n") {
		t.Errorf("PAM environment in account:\n%s", env)
	}
	kinds := p.waitForKinds("A sshd, O sshd, C sshd")
	received := p.questions()
	if len(received) != 3 {
		t.Fatalf("asked %q", kinds)
	}
	open := received[1].q.(*wire.Open)
	if want := "publickey " + strings.Join(strings.Fields(h.key("key-cert.pub"))[:2],
		" "); strings.TrimSpace(open.AuthInfo) != want {
		t.Errorf("auth info is %q, want %q", open.AuthInfo, want)
	}
	if open.User != "postgres" || open.RUser != "" || open.TTY != "ssh" {
		t.Errorf("open is %+v", open)
	}
	for i, q := range received[:2] { // by the third it may be gone
		if q.uid != "0 0 0 0" || q.pid != received[0].pid {
			t.Errorf("question %d came from pid %d with uids %q, want pid %d and root", i, q.pid, q.uid,
				received[0].pid)
		}
	}
}

// TestSSHDProcessThatAsksAgentIsAncestorOfSession shows why it is enough to move the asking process into a cgroup:
// everything that the login starts follows.
func TestSSHDProcessThatAsksAgentIsAncestorOfSession(t *testing.T) {
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	p := h.startAgent(t, allowing)
	got := h.loginAndRun("postgres", ancestors)
	if asking := p.questions()[1].inner; !slices.Contains(strings.Fields(got.out), asking) {
		t.Errorf("pid %s asked, the session's ancestors are %q", asking, strings.Fields(got.out))
	}
}

func TestSSHConnectionIsClosedIfTheAgentRefusesToOpenItsSession(t *testing.T) {
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	onlyAccount := func(c *net.UnixConn, q wire.Question) {
		_, account := q.(*wire.Account)
		_ = wire.WriteAnswer(c, wire.Answer{Allow: account})
	}
	for sentence, c := range map[string]struct{ options, command []string }{
		"a command":           {[]string{"-T"}, []string{"touch", "/dev/shm/pim-ran"}},
		"a shell":             {[]string{"-T"}, nil},
		"a shell with a pty":  {[]string{"-tt"}, nil},
		"no command at all":   {[]string{"-N"}, nil},
		"the sftp subsystem":  {[]string{"-s"}, []string{"sftp"}},
		"a forwarded channel": {[]string{"-N", "-L", "/run/forward:/run/x"}, nil},
		"a forward by stdio":  {[]string{"-W", startGreeter(t)}, nil},
		"a control master":    {[]string{"-N", "-M", "-S", "/run/master"}, nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			p := h.startAgent(t, onlyAccount)
			if got := h.ssh(c.options, "postgres", c.command...); got.code != 255 {
				t.Errorf("exit %d: %s", got.code, got.out)
			}
			if p.kinds() != "A sshd, O sshd" {
				t.Errorf("asked %q", p.kinds())
			}
		})
	}
	if err := os.Remove("/dev/shm/pim-ran"); err == nil {
		t.Error("the command ran")
	}
}

// TestSSHDContinuesAfterAFailedOpenSession: OpenSSH 9.2p1 keeps the connection, ends every command with 254 and refuses
// to forward. So our module ends sshd's process instead.
func TestSSHDContinuesAfterAFailedOpenSession(t *testing.T) {
	h := newLoginHost(t)
	h.write("/etc/pam.d/common-session", "session required pam_deny.so\n", 0o644)
	if got := h.loginAndRun("alice", "id -un"); got.code != 254 || strings.Contains(got.out, "alice\n") {
		t.Errorf("a command: exit %d: %s", got.code, got.out)
	}
	if got := h.ssh([]string{"-W", startGreeter(t)}, "alice"); got.code != 255 ||
		!strings.Contains(got.out, "stdio forwarding failed") {
		t.Errorf("a forward: exit %d: %s", got.code, got.out)
	}
}

// startGreeter starts a TCP server on loopback that sends "hello" to each client, and returns its address.
func startGreeter(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte("hello"))
			c.Close()
		}
	}()
	return l.Addr().String()
}

func TestFailingAgentBlocksOnlyLoginsToAccountsThatNeedAGrant(t *testing.T) {
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	for sentence, start := range map[string]func(t *testing.T){
		"refuses":  func(t *testing.T) { h.startAgent(t, denying) },
		"dead":     func(*testing.T) {},
		"stopped":  func(t *testing.T) { h.startAgent(t, neverAnswering) },
		"garbage":  func(t *testing.T) { h.startAgent(t, sending([]byte("\x00\xff garbage"))) },
		"a forger": func(t *testing.T) { listenAs(t, h.path("/run/pim-ssh/pam.sock"), malloryUID, allowing) },
	} {
		t.Run(sentence, func(t *testing.T) {
			start(t)
			plain := h.loginAndRun("alice", "id -un")
			if plain.code != 0 || plain.out != "alice\n" {
				t.Errorf("alice: exit %d: %s", plain.code, plain.out)
			}
			for _, account := range []string{"postgres", "pg2", "root"} {
				if got := h.loginAndRun(account, "id -un"); got.code != 255 {
					t.Errorf("%s: exit %d: %s", account, got.code, got.out)
				}
			}
		})
	}
}

func TestRefusedLoginShowsTheReason(t *testing.T) {
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	h.startAgent(t, denying)
	if got := h.ssh([]string{"-o", "LogLevel=INFO"}, "postgres", "id"); !strings.Contains(got.out,
		"no grant here; next: pim-ssh request") {
		t.Errorf("exit %d: %s", got.code, got.out)
	}
}

func TestObservingHostAllowsEveryLogin(t *testing.T) {
	h := newLoginHost(t)
	must(t, os.RemoveAll(h.path("/var/lib/pim-ssh/enforcing")))
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	p := h.startAgent(t, denying)
	for _, account := range []string{"postgres", "alice"} {
		if got := h.loginAndRun(account, "id -un"); got.code != 0 || got.out != account+"\n" {
			t.Errorf("%s: exit %d: %s", account, got.code, got.out)
		}
	}
	if !strings.HasPrefix(p.kinds(), "A sshd, O sshd, ") || strings.Count(p.kinds(), "A sshd, O sshd") != 2 {
		t.Errorf("the agent received %q", p.kinds())
	}
}
