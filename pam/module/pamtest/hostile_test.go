//go:build root

package pamtest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/module/wire"
)

// sudoByAlice returns a conversation for the account phase of alice's sudo, which tests then tamper with.
func sudoByAlice(st stack) conversation {
	return conversation{Service: "sudo", User: "alice", RUser: "alice", UID: aliceUID, ConfDir: st.conf, Calls: "A"}
}

func TestModuleRefusesAnAgentSocketThatRootDoesNotControl(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, c := range map[string]struct {
		lay  func(t *testing.T, st stack)
		want string
	}{
		"root listens in root's directory": {func(t *testing.T, st stack) { listen(t, st.socket, allowing) },
			"success"},
		"another uid listens": {func(t *testing.T, st stack) {
			listenAs(t, st.socket, malloryUID, allowing)
		}, denied},
		"the directory is another's": {func(t *testing.T, st stack) {
			listen(t, st.socket, allowing)
			must(t, os.Chown(filepath.Dir(st.socket), malloryUID, 0))
		}, denied},
		"the directory is group-writable": {func(t *testing.T, st stack) {
			listen(t, st.socket, allowing)
			must(t, os.Chmod(filepath.Dir(st.socket), 0o775))
		}, denied},
		"the directory is world-writable, sticky or not": {func(t *testing.T, st stack) {
			listen(t, st.socket, allowing)
			must(t, os.Chmod(filepath.Dir(st.socket), 0o777|os.ModeSticky))
		}, denied},
		"the directory is a link": {func(t *testing.T, st stack) {
			real := filepath.Join(t.TempDir(), "real")
			must(t, os.Mkdir(real, 0o755))
			listen(t, filepath.Join(real, "pam.sock"), allowing)
			must(t, os.Remove(filepath.Dir(st.socket)))
			must(t, os.Symlink(real, filepath.Dir(st.socket)))
		}, denied},
		"nobody listens": {func(*testing.T, stack) {}, denied},
		"a file lies there": {func(t *testing.T, st stack) {
			must(t, os.WriteFile(st.socket, validAnswer, 0o600))
		}, denied},
		"a socket without a listener": {func(t *testing.T, st stack) {
			fd, err := bindSocket(st.socket)
			must(t, err)
			must(t, syscall.Close(fd))
		}, denied},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			c.lay(t, st)
			got := st.runWithoutWaiting(sudoByAlice(st))
			if got.Results["account"] != c.want {
				t.Errorf("%s, want %s", got.Results["account"], c.want)
			}
		})
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestModuleDeniesWhenAgentSocketBacklogIsFull(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, []string{})
	fd, err := bindSocket(st.socket)
	must(t, err)
	defer syscall.Close(fd)
	must(t, syscall.Listen(fd, 0))
	waiting, err := net.Dial("unix", st.socket) // nobody accepts: the queue is full
	must(t, err)
	defer waiting.Close()
	got := st.runConversation(sudoByAlice(st))
	if got.Results["account"] != denied {
		t.Errorf("%s, want %s", got.Results["account"], denied)
	}
}

func TestHostileCallerCannotChangeTheResult(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	env := []string{"LANG=tr_TR.UTF-8", "LC_ALL=../../tmp", "TZ=:/etc/shadow", "HOME=/tmp", "TMPDIR=/tmp",
		"MALLOC_ARENA_MAX=x",
		"NLSPATH=/tmp/%N", "PIM_SOCKET=/tmp/evil", "SSH_AUTH_INFO_0=publickey x", "USER=root", "SUDO_USER=root"}
	type change func(*conversation)
	for sentence, c := range map[string]struct {
		change        change
		account, open string // with a willing agent; an unwilling one always refuses
	}{
		"a hostile environment": {func(c *conversation) { c.Env = env }, "success", "success"},
		"descriptors 0, 1 and 2 closed": {func(c *conversation) { c.CloseLow = true }, "success",
			"success"},
		"a signal every millisecond": {func(c *conversation) { c.Signals = true }, "success",
			"success"},
		"no free descriptor": {func(c *conversation) { c.Files = 3 }, denied, denied},
		"no free descriptor, with 0, 1 and 2 closed": {func(c *conversation) {
			c.Files = 3
			c.CloseLow = true
		}, denied,
			denied},
		"only descriptor 0 is free": {func(c *conversation) {
			c.Files = 1
			c.CloseLow = true
		}, denied,
			denied},
		"a caller's name that is a command": {func(c *conversation) { c.RUser = "$(id)`id`;id\n%s%n" },
			"success", "success"},
		"a certificate of 16 KiB": {func(c *conversation) { c.Auth = strings.Repeat("x", 16384) },
			"success", denied},
		"a certificate of 60 kB": {func(c *conversation) { c.Auth = strings.Repeat("x", 60000) },
			"success", denied},
		"a terminal of 16 KiB": {func(c *conversation) { c.TTY = strings.Repeat("x", 16384) },
			denied, denied},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			verdicts := func(do script) map[string]string {
				st := newStack(s, t, module, []string{})
				listen(t, st.socket, delayed(100*time.Millisecond, do))
				conv := sudoByAlice(st)
				conv.Calls = "AO"
				c.change(&conv)
				got := st.runConversation(conv).Results
				for call, verdict := range got {
					if verdict == "System error" { // libpam's audit record fails first; a refusal too
						got[call] = denied
					}
				}
				return got
			}
			if diff := cmp.Diff(results("account", c.account, "open", c.open), verdicts(allowing)); diff != "" {
				t.Errorf("a willing agent (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(results("account", denied, "open", denied), verdicts(denying)); diff != "" {
				t.Errorf("an unwilling agent (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSignalsDoNotExtendTheDeadline(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, []string{})
	listen(t, st.socket, neverAnswering)
	conv := sudoByAlice(st)
	conv.Signals = true
	got := st.runConversation(conv)
	if lasted := got.Lasted["account"]; got.Results["account"] != denied || lasted < deadline {
		t.Errorf("%s after %v, want %s at the deadline", got.Results["account"], lasted, denied)
	}
}

func TestCallerSuspendedPastDeadlineIsRefused(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, []string{})
	var p *fakeAgent
	ready := make(chan struct{})
	p = listen(t, st.socket, func(c *net.UnixConn, _ wire.Question) {
		<-ready
		pid := int(p.questions()[0].pid)
		must(t, syscall.Kill(pid, syscall.SIGSTOP))
		_ = wire.WriteAnswer(c, wire.Answer{Allow: true, Seconds: 9})
		time.Sleep(deadline + 300*time.Millisecond)
		nsenter := parent(t, pid) // it stops with its child, and continues its child with itself
		must(t, syscall.Kill(pid, syscall.SIGCONT))
		_ = syscall.Kill(nsenter, syscall.SIGCONT) // it may have ended with its child by now
	})
	close(ready)
	if got := st.runConversation(sudoByAlice(st)); got.Results["account"] != denied {
		t.Errorf("an allowance read late gave %s", got.Results["account"])
	}
}

func parent(t *testing.T, pid int) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	must(t, err)
	var ppid int
	_, rest, _ := strings.Cut(string(b), ") ")
	_, err = fmt.Sscanf(rest, "%s %d", new(string), &ppid)
	must(t, err)
	return ppid
}

func TestUnreadableStateDirectoryCountsAsEnforceMode(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, lay := range map[string]func(t *testing.T, st stack) string{
		"a loop of links": func(t *testing.T, st stack) string {
			must(t, os.Symlink("loop", filepath.Join(filepath.Dir(st.state), "loop")))
			return filepath.Join(filepath.Dir(st.state), "loop", "enforcing")
		},
		"a name too long": func(*testing.T, stack) string { return "/" + strings.Repeat("x", 300) },
		"a file on the way": func(t *testing.T, st stack) string {
			must(t, os.WriteFile(st.state, nil, 0o644))
			return filepath.Join(st.state, "enforcing")
		},
		"a link to nothing": func(t *testing.T, st stack) string {
			must(t, os.Symlink("/nonexistent", st.state))
			return st.state
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, nil)
			st.setLine(t, module+" socket="+st.socket+" state="+lay(t, st))
			for _, c := range []conversation{call("sudo", "alice", aliceUID, "A"), call("sshd", "postgres", 0, "A")} {
				c.ConfDir = st.conf
				if got := st.runConversation(c); got.Results["account"] != denied {
					t.Errorf("%s: %s, want %s", c.Service, got.Results["account"], denied)
				}
			}
		})
	}
}

func TestModuleDeniesAccessIfGivenAnUnknownArgument(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, nil)
	for _, arg := range []string{"insde", "socket", "STATE=/x", "debug"} {
		st.setLine(t, module+" "+arg)
		got := st.runConversation(conversation{Service: "cron", User: "root", ConfDir: st.conf, Calls: "AO"})
		if diff := cmp.Diff(results("account", denied, "open", denied), got.Results); diff != "" {
			t.Errorf("%q (-want +got):\n%s", arg, diff)
		}
	}
}

func TestModuleOnAuthLineNeverAuthenticates(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	s.write("/etc/pam.d/su", "auth sufficient "+module+"\nauth required pam_deny.so\naccount required pam_permit.so\n",
		0o644)
	if got := s.runAs(aliceUID, "su", "postgres", "-c", "id"); got.code == 0 {
		t.Errorf("su let alice in by an auth line: %s", got.out)
	}
}
