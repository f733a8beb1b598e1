//go:build root

package pamtest

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/pam/module/wire"
)

// newInstalledSandbox returns a sandbox with the module, and Debian's PAM stacks with our profiles. It also has a
// sudoers rule, as if left over from before, that lets alice run everything.
func newInstalledSandbox(t testing.TB) *sandbox {
	t.Helper()
	s := newSandbox(t)
	module, err := os.ReadFile(buildModule(t))
	must(t, err)
	s.write(securityDir(t)+"/pam_pim.so", string(module), 0o644)
	s.stacks(t)
	s.write("/etc/sudoers", "Defaults !fqdn, !lecture\nroot ALL=(ALL:ALL) ALL\nalice ALL=(ALL:ALL) NOPASSWD: ALL\n",
		0o440)
	return s
}

var placed struct {
	sync.Mutex
	stacks map[string]string // the files that pam-auth-update left in /etc/pam.d, by path
}

// stacks has the same result as install. It caches the files in /etc/pam.d, so that pam-auth-update runs only once for
// all sandboxes.
func (s *sandbox) stacks(t testing.TB) {
	t.Helper()
	placed.Lock()
	defer placed.Unlock()
	if placed.stacks != nil {
		for path, text := range placed.stacks {
			s.write(path, text, 0o644)
		}
		return
	}
	s.install(t, nil)
	files, err := os.ReadDir(s.path("/etc/pam.d"))
	must(t, err)
	placed.stacks = map[string]string{}
	for _, f := range files {
		placed.stacks["/etc/pam.d/"+f.Name()] = s.read("/etc/pam.d/" + f.Name())
	}
}

// startAgent starts a fake agent at the module's socket.
func (s *sandbox) startAgent(t testing.TB, do script) *fakeAgent {
	t.Helper()
	return listen(t, s.path("/run/pim-ssh/pam.sock"), do)
}

func TestSudoTellsTheAgentItsCallerFirstAndItsTargetAccountLater(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	p := s.startAgent(t, allowing)
	if got := s.runAs(aliceUID, "sudo", "-n", "-u", "postgres", "id", "-un"); got.code != 0 || got.out != "postgres\n" {
		t.Fatalf("exit %d: %s", got.code, got.out)
	}
	p.waitForKinds("A sudo, O sudo, C sudo")
	received := p.questions()
	var asked []wire.Question
	for _, h := range received {
		asked = append(asked, h.q)
	}
	want := []wire.Question{
		&wire.Account{Service: "sudo", User: "alice", RUser: "alice"},
		&wire.Open{Service: "sudo", User: "postgres", RUser: "alice"},
		&wire.Close{Service: "sudo", User: "postgres", RUser: "alice"},
	}
	if diff := cmp.Diff(want, asked); diff != "" {
		t.Fatalf("questions (-want +got):\n%s", diff)
	}
	if received[0].pid != received[1].pid || received[0].pid != received[2].pid {
		t.Errorf("asked by pids %d, %d, %d, want one", received[0].pid, received[1].pid, received[2].pid)
	}
	for i, h := range received[:2] { // by the third it may be gone
		// The peer's effective uid is root's; only the real uid of the process shows who called.
		if h.uid != "61001 0 0 0" || h.peer != 0 {
			t.Errorf("question %d came from uids %q with peer uid %d, want 61001 0 0 0 and 0", i, h.uid, h.peer)
		}
	}
}

// ancestors is a shell script that prints its own pid and those of all its ancestors.
const ancestors = `p=$$; while [ "$p" -gt 0 ]; do echo $p; while read k v; do [ "$k" != PPid: ] || p=$v; done </proc/$p/status; done`

// TestSudoProcessThatAsksAgentIsAncestorOfCommand shows why it is enough to move the asking process into a cgroup: the
// command follows, with or without a pty of sudo's.
func TestSudoProcessThatAsksAgentIsAncestorOfCommand(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce("root")
	sudoers := s.read("/etc/sudoers")
	for _, defaults := range []string{"Defaults use_pty\n", "Defaults !use_pty\n"} {
		s.write("/etc/sudoers", defaults+sudoers, 0o440)
		p := s.startAgent(t, allowing)
		got := s.runAs(aliceUID, "sudo", "-n", "sh", "-c", ancestors)
		if asking := p.questions()[1].inner; !slices.Contains(strings.Fields(got.out), asking) {
			t.Errorf("%spid %s asked, the command's ancestors are %q", defaults, asking, strings.Fields(got.out))
		}
	}
}

func TestEveryFormOfSudoIsRefusedWithoutGrant(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce("postgres", "root")
	for sentence, args := range map[string]string{
		"a command as root":            "sudo -n id",
		"a command as another":         "sudo -n -u postgres id",
		"a command as a group":         "sudo -n -g sudo id",
		"a login shell":                "sudo -n -i id",
		"a shell":                      "sudo -n -s id",
		"in the background":            "sudo -n -b id",
		"listing":                      "sudo -n -l",
		"validating":                   "sudo -n -v",
		"editing":                      "sudo -n -e /etc/passwd",
		"to oneself":                   "sudo -n -u alice id",
		"with a password nobody needs": "sh -c {echo secret | sudo -S -p '' -k id}",
		"without standard descriptors": "sh -c {exec sudo -n id 0<&- 1>&- 2>&-}",
		"with few descriptors":         "sh -c {ulimit -n 8; sudo -n id}",
		"with little memory":           "sh -c {ulimit -v 40000; sudo -n id}",
		"with a tiny stack":            "sh -c {ulimit -s 64; sudo -n id}",
		"with no processes left":       "sh -c {ulimit -u 0; sudo -n id}",
		"with no processor time":       "sh -c {ulimit -t 1; sudo -n id}",
		"with no file size":            "sh -c {ulimit -f 0; sudo -n id}",
		"in a hostile environment": "env TZ=:/etc/shadow LD_PRELOAD=/x.so MALLOC_CHECK_=3 GODEBUG=x " +
			"SSH_AUTH_INFO_0=x sudo -n id",
	} {
		t.Run(sentence, func(t *testing.T) {
			s.startAgent(t, denying)
			words, script, found := strings.Cut(args, "{")
			argv := strings.Fields(words)
			if found {
				argv = append(argv, strings.TrimSuffix(script, "}"))
			}
			got := s.runAs(aliceUID, argv...)
			if got.code == 0 || strings.Contains(got.out, "uid=") || strings.Contains(got.out, "NOPASSWD") {
				t.Errorf("exit %d: %s", got.code, got.out)
			}
		})
	}
}

func TestSudoWithoutSudoersRuleNeverAsksAgent(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	p := s.startAgent(t, allowing)
	if got := s.runAs(malloryUID, "sudo", "-n", "id"); got.code != 1 ||
		!strings.Contains(got.out, "a password is required") {
		t.Errorf("exit %d: %s", got.code, got.out)
	}
	if p.kinds() != "" {
		t.Errorf("the agent was asked %s", p.kinds())
	}
}

func TestCachedSudoTicketDoesNotSkipGrantCheck(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	s.write("/etc/sudoers", "Defaults !fqdn, !lecture, timestamp_type=global\nalice ALL=(ALL:ALL) ALL\n", 0o440)
	verdict := allowing
	s.startAgent(t, func(c *net.UnixConn, q wire.Question) { verdict(c, q) })
	if got := s.runAs(aliceUID, "sh", "-c", "echo secret | sudo -S -p '' id -u && sudo -n id -u"); got.code != 0 ||
		got.out != "0\n0\n" {
		t.Fatalf("allowed, with a ticket after: exit %d: %s", got.code, got.out)
	}
	verdict = denying
	got := s.runAs(aliceUID, "sudo", "-n", "id", "-u")
	if got.code != 1 || !strings.Contains(got.out, "no grant here; next: pim-ssh request") {
		t.Errorf("refused, with a ticket: exit %d: %s", got.code, got.out)
	}
}

func TestExpiredPasswordDoesNotBypassGrantCheck(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	p := s.startAgent(t, denying)
	s.write("/etc/shadow", shadow("alice"), 0o600)
	if got := s.runAs(aliceUID, "sudo", "-n", "id", "-u"); got.code == 0 || p.kinds() != "A sudo" {
		t.Fatalf("asked %q: exit %d: %s", p.kinds(), got.code, got.out)
	}
	// our line comes before Debian's block for this reason
	lines := s.lines("/etc/pam.d/common-account")
	s.write("/etc/pam.d/common-account", strings.Join(append(lines[1:], lines[0]), "\n")+"\n", 0o644)
	if got := s.runAs(aliceUID, "sudo", "-n", "-v"); got.code != 0 || p.kinds() != "A sudo" {
		t.Errorf("behind pam_unix we were reached after all: asked %q: exit %d: %s", p.kinds(), got.code, got.out)
	}
	if got := s.runAs(aliceUID, "sudo", "-n", "id", "-u"); got.code == 0 || p.kinds() != "A sudo, O sudo" {
		t.Errorf("the session line did not stop it either: asked %q: exit %d: %s", p.kinds(), got.code, got.out)
	}
}

func TestRefusedSessionStopsSudo(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	p := s.startAgent(t, func(c *net.UnixConn, q wire.Question) {
		_, account := q.(*wire.Account)
		_ = wire.WriteAnswer(c, wire.Answer{Allow: account, Text: "the window has ended"})
	})
	for _, how := range []string{"-n", "-ni", "-ns"} {
		got := s.runAs(aliceUID, "sudo", how, "touch", "/run/ran")
		if _, err := os.Stat(s.path("/run/ran")); err == nil || got.code == 0 ||
			!strings.Contains(got.out, "the window has ended") {
			t.Errorf("sudo %s: exit %d: %s", how, got.code, got.out)
		}
	}
	if !strings.HasPrefix(p.kinds(), "A sudo, O sudo, ") {
		t.Errorf("asked %s", p.kinds())
	}
}

// With an empty account stack libpam uses the service `other`. Without that it denies.
func TestPAMFallsBackToItsDefaultServiceIfSudosAccountStackIsEmpty(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	const rest = "auth required pam_permit.so\nsession required pam_permit.so\n"
	for sentence, c := range map[string]struct {
		sudo, other string // "" in other is Debian's, which leads to us
		runs        bool
	}{
		"an empty stack is Debian's other, and ours": {rest, "", false},
		"an empty stack where other allows":          {rest, "account required pam_permit.so\n", true},
		"an empty stack where other is empty":        {rest, rest, false},
		"a missing module": {"account required pam_gone.so\n" + rest,
			"account required pam_permit.so\n", false},
	} {
		t.Run(sentence, func(t *testing.T) {
			debians := s.read("/etc/pam.d/other")
			defer s.write("/etc/pam.d/other", debians, 0o644)
			s.write("/etc/pam.d/sudo", c.sudo, 0o644)
			if c.other != "" {
				s.write("/etc/pam.d/other", c.other, 0o644)
			}
			if got := s.runAs(aliceUID, "sudo", "-n", "id", "-u"); (got.code == 0) != c.runs {
				t.Errorf("exit %d: %s", got.code, got.out)
			}
		})
	}
}

func TestStandingSudoRuleHasNoEffect(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	for sentence, start := range map[string]func(t *testing.T){
		"dead":     func(*testing.T) {},
		"stopped":  func(t *testing.T) { s.startAgent(t, neverAnswering) },
		"garbage":  func(t *testing.T) { s.startAgent(t, sending([]byte("\x00\xff garbage"))) },
		"hanging":  func(t *testing.T) { s.startAgent(t, sendingSlowly(validAnswer, 300*time.Millisecond)) },
		"a forger": func(t *testing.T) { listenAs(t, s.path("/run/pim-ssh/pam.sock"), malloryUID, allowing) },
	} {
		t.Run(sentence, func(t *testing.T) {
			start(t)
			got := s.runAs(aliceUID, "sudo", "-n", "id")
			if got.code != 1 || !strings.Contains(got.out, "pim-hostd did not answer") {
				t.Errorf("exit %d: %s", got.code, got.out)
			}
			if got := s.run("sudo", "-n", "-u", "postgres", "id", "-un"); got.code != 0 {
				t.Errorf("root's own sudo: exit %d: %s", got.code, got.out)
			}
		})
	}
}

func TestObservingHostRefusesNoSudo(t *testing.T) {
	s := newInstalledSandbox(t)
	p := s.startAgent(t, denying)
	if got := s.runAs(aliceUID, "sudo", "-n", "id", "-u"); got.code != 0 || got.out != "0\n" {
		t.Errorf("agent refuses: exit %d: %s", got.code, got.out)
	}
	if received := p.waitForKinds("A sudo, O sudo, C sudo"); received != "A sudo, O sudo, C sudo" {
		t.Errorf("the agent received %q", received)
	}
	p.listener.Close()
	if got := s.runAs(aliceUID, "sudo", "-n", "id", "-u"); got.code != 0 || got.out != "0\n" {
		t.Errorf("agent dead: exit %d: %s", got.code, got.out)
	}
}

// None of many runs may hang.
func TestSudoNeverHangs(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce()
	s.startAgent(t, allowing)
	runs := 2000
	if !soak.On {
		runs = 20
	}
	got := s.runAs(aliceUID, "sh", "-c",
		fmt.Sprintf("i=0; while [ $i -lt %d ]; do timeout 60 sudo -n true || echo run $i: $?; i=$((i+1)); done", runs))
	if got.code != 0 || got.out != "" {
		t.Errorf("exit %d: %s", got.code, got.out)
	}
}

func TestSuIsRefusedIfTheTargetAccountNeedsAGrant(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce("postgres", "root")
	p := s.startAgent(t, denying)
	for account, want := range map[string]bool{"postgres": false, "pg2": false, "root": false, "toor": false,
		"mallory": true} {
		got := s.runAs(aliceUID, "sh", "-c", "echo secret | su "+account+" -c 'echo ran'")
		if ran := strings.Contains(got.out, "ran\n"); ran != want {
			t.Errorf("su %s: ran is %v, want %v: exit %d: %s", account, ran, want, got.code, got.out)
		}
	}
	if got := p.kinds(); got != "A su, A su, A su, A su" {
		t.Errorf("asked %q", got)
	}
	if got := s.run("su", "postgres", "-c", "id -un"); got.code != 0 || got.out != "postgres\n" {
		t.Errorf("root's own su: exit %d: %s", got.code, got.out)
	}
}
