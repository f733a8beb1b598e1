//go:build root && slow

package compat

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
)

// deployment is three brokers with their users and hosts. Each runs the real programs, of a release or of this checkout.
type deployment struct {
	t        *testing.T
	dir      string
	brokers  map[string]*server
	users    map[string]*user
	machines map[string]*machine
}

// server is one broker: its data directory, configuration file, address and process.
type server struct {
	dir, config, address string
	process
}

var (
	brokerNames = []string{"b1", "b2", "b3"}
	userNames   = []string{"alice", "erin", "bob", "carol", "gwen", "dave", "frank", "mallory", "heidi", "ivan", "olga"}
)

// newDeployment sets up a deployment with the commands of the given build. It creates the keys, signs a policy, bootstraps
// and starts each broker, and has every user join.
func newDeployment(t *testing.T, b build) *deployment {
	t.Helper()
	d := &deployment{t: t, dir: t.TempDir(), brokers: map[string]*server{}, users: map[string]*user{},
		machines: map[string]*machine{}}
	must(t, os.Chmod(d.dir, 0o700))
	fill := []string{"@brokers@", d.initialise(b)}
	for _, name := range userNames {
		d.users[name] = newUser(t, filepath.Join(d.dir, name))
		fill = append(fill, "@"+name+"@", strings.TrimSpace(read(t, d.users[name].file("key.pub"))))
	}
	hook := newUser(t, filepath.Join(d.dir, "hook")) // the key of a role's hook
	fill = append(fill, "@hook@", strings.TrimSpace(read(t, hook.file("key.pub"))))
	text := strings.NewReplacer(fill...).Replace(read(t, "testdata/policy.yaml"))
	dave := d.users["dave"]
	write(t, dave.file("policy.yaml"), text)
	dave.mustRun(b, 0, "policy", "sign", "policy.yaml", "--first", "--person", "dave", "--key", dave.file("key"), "--out",
		"chain")
	for _, name := range brokerNames {
		d.brokerd(b, "bootstrap", dave.file("chain"), "--dir", d.brokers[name].dir)
		d.serve(b, name)
	}
	for name, one := range d.users {
		one.mustRun(b, 0, "login", "--no-sso", dave.file("chain"), "--person", name, "--key", one.file("key"))
	}
	return d
}

// initialise runs `pim-brokerd init` for each broker, and returns the brokers' entries for policy.yaml.
func (d *deployment) initialise(b build) string {
	d.t.Helper()
	var lines []string
	for _, name := range brokerNames {
		one := &server{dir: filepath.Join(d.dir, name), address: newAddress()}
		one.config = one.dir + ".yaml"
		write(d.t, one.config, fmt.Sprintf("name: %s\nlisten: %q\ndir: %[3]s\nca: %[3]s/ca\nlog: %[3]s/log\n", name,
			one.address, one.dir))
		d.brokers[name] = one
		one.killAfterTest(d.t, name)
		text := d.brokerd(b, "init", "--name", name, "--address", one.address, "--dir", one.dir)
		lines = append(lines, strings.TrimPrefix(strings.TrimSpace(text), "brokers:\n"))
	}
	return strings.Join(lines, "\n")
}

var addresses atomic.Int32

// newAddress returns a loopback address and port that no other test uses.
func newAddress() string {
	ip := [4]byte{127, byte(os.Getpid() >> 8), byte(os.Getpid()), byte(100 + addresses.Add(1))}
	return netip.AddrPortFrom(netip.AddrFrom4(ip), 7443).String()
}

// brokerd runs a command of pim-brokerd, which must succeed, and returns its output.
func (d *deployment) brokerd(b build, words ...string) string {
	d.t.Helper()
	out, err := b.program(d.t.Context(), "pim-brokerd", words...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("pim-brokerd %v: %v\n%s", words, err, out)
	}
	return string(out)
}

// serve starts a broker with the given build, and clears its captured log. It does not wait until the broker is ready.
func (d *deployment) serve(b build, name string) {
	d.t.Helper()
	one := d.brokers[name]
	one.log.reset()
	one.start(d.t, b.program(context.Background(), "pim-brokerd", "run", "--config", one.config))
}

// upgrade restarts a broker with another build, and waits until it answers.
func (d *deployment) upgrade(b build, name string) {
	d.t.Helper()
	d.brokers[name].stop(d.t)
	d.serve(b, name)
	d.awaitAnswer(b, name)
}

// upgradeBrokers stops all brokers, starts them with another build, and waits until they answer.
func (d *deployment) upgradeBrokers(b build) {
	d.t.Helper()
	for _, name := range brokerNames {
		d.brokers[name].stop(d.t)
	}
	for _, name := range brokerNames {
		d.serve(b, name)
	}
	for _, name := range brokerNames {
		d.awaitAnswer(b, name)
	}
}

// awaitAnswer waits until a broker has logged that it is ready, and responds to `pim-ssh account whoami`.
func (d *deployment) awaitAnswer(b build, name string) {
	d.t.Helper()
	one := d.brokers[name]
	waitFor(d.t, name+" is ready", func() bool { return strings.Contains(one.log.String(), "msg=ready ") })
	alone := *d.users["frank"]
	alone.broker = one.address
	waitFor(d.t, name+" answers", func() bool {
		_, _, code := alone.run(b, "account", "whoami")
		return code == 0
	})
}

// user is one user, with a home directory and an SSH key.
type user struct {
	t       *testing.T
	dir     string
	broker  string // if set, the only broker that the user's commands contact
	browser string // the value of $BROWSER, for SSO logins
}

func newUser(t *testing.T, dir string) *user {
	t.Helper()
	d := &user{t: t, dir: dir}
	must(t, os.MkdirAll(d.file("run"), 0o700))
	must(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", d.file("key")).Run())
	return d
}

func (d *user) file(name string) string { return filepath.Join(d.dir, name) }

func (d *user) command(ctx context.Context, b build, words ...string) *exec.Cmd {
	cmd := b.program(ctx, "pim-ssh", b.spell(words)...)
	cmd.Dir = d.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + d.dir, "XDG_CONFIG_HOME=" + d.file("config"),
		"XDG_STATE_HOME=" + d.file("state"),
		"XDG_RUNTIME_DIR=" + d.file("run"), "PIM_SSH_BROKER=" + d.broker, "BROWSER=" + d.browser, "TZ=UTC"}
	return cmd
}

// run runs pim-ssh as this user, and returns its standard output, standard error and exit code.
func (d *user) run(b build, words ...string) (out, talk string, code int) {
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	cmd := d.command(ctx, b, words...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // dump the stacks on a timeout
	cmd.WaitDelay = timeout
	var printed, text strings.Builder
	cmd.Stdout = &printed
	cmd.Stderr = &text
	_ = cmd.Run() // the caller checks the exit code
	return printed.String(), text.String(), cmd.ProcessState.ExitCode()
}

// mustRun runs pim-ssh as this user and returns its standard output. The test fails unless it exits with code.
func (d *user) mustRun(b build, code int, words ...string) string {
	d.t.Helper()
	out, talk, got := d.run(b, words...)
	if got != code {
		d.t.Fatalf("%s: pim-ssh %v: exit %d, want %d\n%s%s", filepath.Base(d.dir), words, got, code, out, talk)
	}
	return out
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(text), 0o600))
}
