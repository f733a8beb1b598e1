//go:build root

package pamtest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"pim-ssh/pam/module/wire"
)

const session = principal + ".service/s-7"

// agentThatClaimsSession returns a script that claims in the account phase to have moved the caller into a session, without
// doing so. It refuses all other questions.
func agentThatClaimsSession(session, runAs string) script {
	return func(c *net.UnixConn, q wire.Question) {
		a := wire.Answer{Text: "no grant here"}
		if _, account := q.(*wire.Account); account {
			a = wire.Answer{Allow: true, Seconds: 600, Session: session, RunAs: runAs}
		}
		_ = wire.WriteAnswer(c, a)
	}
}

// agentThatMovesCaller is like agentThatClaimsSession, but really moves the caller into the cgroup at where, as the
// real agent does.
func agentThatMovesCaller(t testing.TB, where, runAs string) script {
	say := agentThatClaimsSession(session, runAs)
	return func(c *net.UnixConn, q wire.Question) {
		raw, err := c.SyscallConn()
		if err == nil {
			_ = raw.Control(func(fd uintptr) {
				var cred *unix.Ucred
				if cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
					err = os.WriteFile(filepath.Join(where, "cgroup.procs"), fmt.Append(nil, cred.Pid), 0)
				}
			})
		}
		if err != nil {
			t.Errorf("cannot move the caller into the session: %v", err)
			return
		}
		say(c, q)
	}
}

// The allowance in the account phase is valid for one session only. For any other the module asks in open_session,
// which refuses here.
func TestAccountPhaseApprovalIsValidOnlyForItsSession(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	const asked, begun = "A sudo, O sudo", "A sudo, B "
	for sentence, c := range map[string]struct {
		session, runAs string // what account's answer says
		in             string // where the process lives
		target         string
		kinds          string
	}{
		"in its session, as one of the accounts": {session, "postgres root", session, "postgres", begun},
		"in its session, as the other":           {session, "postgres root", session, "root", begun},
		"under a slice":                          {session, "root", "x.slice/" + session, "root", begun},
		"as an account that is not named":        {session, "postgres", session, "root", asked},
		"as an account, where none is named":     {session, "", session, "root", asked},
		"as the beginning of an account":         {session, "rootless", session, "root", asked},
		"as all the accounts":                    {session, "postgres root", session, "postgres root", asked},
		"outside of every unit":                  {session, "root", "system.slice", "root", asked},
		"in the unit but in no session":          {session, "root", principal + ".service", "root", asked},
		"in another session of the unit":         {session, "root", principal + ".service/s-8", "root", asked},
		"in a session with a longer number":      {session, "root", session + "1", "root", asked},
		"below its session":                      {session, "root", session + "/x", "root", asked},
		"in another grant's unit": {session, "root", "pim-g-" + strings.Repeat("b", 26) + ".service/s-7",
			"root", asked},
		"in its session, below another grant's": {session, "root", "pim-g-" + strings.Repeat("b", 26) + ".service/" +
			session, "root", asked},
		"in a scope of the unit's name":       {session, "root", principal + ".scope/s-7", "root", asked},
		"where an answer says no session":     {"", "root", session, "root", asked},
		"where an answer says a unit":         {principal + ".service", "root", session, "root", asked},
		"where an answer says a slash more":   {session + "/", "root", session, "root", asked},
		"where an answer says a path":         {"/" + session, "root", session, "root", asked},
		"where an answer says /":              {"/", "root", "system.slice", "root", asked},
		"in no unit, where an answer says so": {"system.slice", "root", "system.slice", "root", asked},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			p := listen(t, st.socket, agentThatClaimsSession(c.session, c.runAs))
			got := st.runConversation(conversation{Service: "sudo", User: "alice", RUser: "alice", UID: aliceUID,
				ConfDir: st.conf, Target: c.target, Calls: "AO", Cgroup: cgroup(t, c.in)})
			want := results("account", "success", "open", denied)
			if c.kinds == begun {
				want["open"] = "success"
				c.kinds += c.target
			}
			if diff := cmp.Diff(want, got.Results); diff != "" || p.waitForKinds(c.kinds) != c.kinds {
				t.Errorf("received %q, want %q; verdicts (-want +got):\n%s", p.kinds(), c.kinds, diff)
			}
			if last := p.questions()[1]; last.line != (want["open"] == "success") {
				t.Errorf("received on the first connection: %v", last.line)
			}
		})
	}
}

// The process must be in the session in every cgroup hierarchy of systemd, because the session is ended in one of them.
func TestProcessMustBeInTheSameSessionInEveryCgroupHierarchy(t *testing.T) {
	const other = "/sys/fs/cgroup/systemd"
	if _, err := os.Stat(other + "/cgroup.procs"); err != nil {
		t.Logf("this machine has one hierarchy: %v", err)
		return
	}
	s := newSandbox(t)
	module := buildModule(t)
	another := "pim-g-" + strings.Repeat("b", 26) + ".service/s-7"
	for sentence, c := range map[string]struct{ one, two, want string }{
		"in the same": {session, session, "success"},
		// a hierarchy that knows no units says nothing
		"in no unit":                        {session, "system.slice", "success"},
		"in no unit in the first":           {"system.slice", session, "success"},
		"in no unit in both":                {"system.slice", "system.slice", denied},
		"in another's":                      {session, another, denied},
		"in another's in the first":         {another, session, denied},
		"in another session's":              {session, principal + ".service/s-8", denied},
		"in another session's in the first": {principal + ".service/s-8", session, denied},
	} {
		t.Run(sentence, func(t *testing.T) {
			dir := filepath.Join(other, "pamtest-two", c.two)
			must(t, os.MkdirAll(dir, 0o755))
			t.Cleanup(func() {
				for ; dir != other; dir = filepath.Dir(dir) {
					removeWhenEmpty(t, dir)
				}
			})
			st := newStack(s, t, module, []string{})
			listen(t, st.socket, agentThatClaimsSession(session, "root"))
			conv := conversation{Service: "sudo", User: "alice", RUser: "alice", UID: aliceUID, ConfDir: st.conf,
				Target: "root", Calls: "AO", Cgroup: cgroup(t, c.one)}
			conv.Also = dir
			if got := st.runConversation(conv); got.Results["open"] != c.want {
				t.Errorf("%s, want %s", got.Results["open"], c.want)
			}
		})
	}
}

func TestOnlySudoReusesTheAgentsEarlierAnswerWhenItOpensASession(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	place := agentThatClaimsSession(session, "root postgres alice")
	for sentence, c := range map[string]struct {
		service, calls string
		grantOnly      []string
		do             func(p **fakeAgent) script
		kinds          string
		open           string
	}{
		"sudo -i is sudo":     {service: "sudo-i", calls: "AO", kinds: "A sudo-i, B alice", open: "success"},
		"not without account": {service: "sudo", calls: "O", kinds: "O sudo", open: denied},
		"not for sshd": {service: "sshd", calls: "AO", grantOnly: []string{"postgres", "alice"},
			kinds: "A sshd, O sshd", open: ""},
		"a later account phase that is refused": {service: "sudo", calls: "AAO", kinds: "A sudo, A sudo, O sudo",
			open: denied, do: func(p **fakeAgent) script {
				return func(c *net.UnixConn, q wire.Question) {
					if len((*p).questions()) == 1 {
						place(c, q)
						return
					}
					denying(c, q)
				}
			}},
		"a later account phase without a session": {service: "sudo", calls: "AAO", kinds: "A sudo, A sudo, O sudo",
			open: denied, do: func(p **fakeAgent) script {
				return func(c *net.UnixConn, q wire.Question) {
					switch _, account := q.(*wire.Account); {
					case len((*p).questions()) == 1:
						place(c, q)
					case account:
						allowing(c, q)
					default:
						denying(c, q)
					}
				}
			}},
		"a refusal that names a session": {service: "sudo", calls: "AO", kinds: "A sudo, O sudo", open: denied,
			do: func(**fakeAgent) script {
				return answering(wire.Answer{Session: session, RunAs: "root alice"})
			}},
		"garbage for account": {service: "sudo", calls: "AO", kinds: "A sudo, O sudo", open: denied,
			do: func(**fakeAgent) script {
				return sending([]byte("\xff" + session))
			}},
		"two sessions after one account phase": {service: "sudo", calls: "AOO", kinds: "A sudo, B alice, B alice",
			open: "success"},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, append([]string{}, c.grantOnly...))
			var p *fakeAgent
			do := place
			if c.do != nil {
				do = c.do(&p)
			}
			ready := make(chan struct{})
			p = listen(t, st.socket, func(conn *net.UnixConn, q wire.Question) { <-ready; do(conn, q) })
			close(ready)
			uid := aliceUID
			if c.service == "sshd" {
				uid = 0
			}
			got := st.runConversation(conversation{Service: c.service, User: "alice", RUser: "alice", UID: uid,
				ConfDir: st.conf, Calls: c.calls, Cgroup: cgroup(t, session)})
			if got.Results["open"] != c.open || p.waitForKinds(c.kinds) != c.kinds {
				t.Errorf("open %q, want %q; received %q, want %q", got.Results["open"], c.open, p.kinds(), c.kinds)
			}
		})
	}
}

// If the agent is gone by open_session, the module refuses. If it runs but does not read, nobody waits.
func TestSessionIsRefusedIfAgentDiesBeforeOpenSession(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, c := range map[string]struct {
		die  func(p *fakeAgent, conn *net.UnixConn) // once account is answered
		want string
	}{
		"it runs": {func(*fakeAgent, *net.UnixConn) {}, "success"},
		"it is dead": {func(p *fakeAgent, conn *net.UnixConn) {
			_ = errors.Join(p.listener.Close(), conn.Close())
		}, denied},
		"another is in its place": {func(_ *fakeAgent, conn *net.UnixConn) { _ = conn.Close() }, denied},
		"it reads no more":        {func(_ *fakeAgent, conn *net.UnixConn) { _ = conn.CloseRead() }, denied},
		"it only stops listening": {func(p *fakeAgent, _ *net.UnixConn) { _ = p.listener.Close() }, "success"},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			var p *fakeAgent
			ready := make(chan struct{})
			p = listen(t, st.socket, func(conn *net.UnixConn, q wire.Question) {
				<-ready
				agentThatClaimsSession(session, "root")(conn, q)
				if _, account := q.(*wire.Account); account {
					c.die(p, conn)
				}
			})
			close(ready)
			conv := conversation{Service: "sudo", User: "alice", RUser: "alice", UID: aliceUID, ConfDir: st.conf,
				Target: "root", Calls: "AO", Cgroup: cgroup(t, session)}
			conv.Pause = 50 * time.Millisecond
			if got := st.runConversation(conv); got.Results["open"] != c.want {
				t.Errorf("%s, want %s", got.Results["open"], c.want)
			}
		})
	}
}

// An agent that stopped reading must not delay a session that it has allowed already.
func TestAgentThatStopsReadingDelaysNobody(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, []string{})
	done := make(chan struct{})
	defer close(done)
	listen(t, st.socket, func(conn *net.UnixConn, q wire.Question) {
		agentThatClaimsSession(session, "root")(conn, q)
		_ = conn.CloseWrite()
		<-done
	})
	got := st.runWithoutWaiting(conversation{Service: "sudo", User: "alice", RUser: "alice", UID: aliceUID,
		ConfDir: st.conf, Target: "root", Calls: "AOC", Cgroup: cgroup(t, session)})
	if got.Results["open"] != "success" {
		t.Errorf("%+v", got)
	}
}

// The stored connection uses none of the descriptors 0, 1 and 2, is closed in commands of sudo and at the end of PAM,
// and a descriptor that reuses its number is neither written to nor closed.
func TestStoredAgentConnectionIsNotLeakedOrMixedWithOtherFiles(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, c := range map[string]struct {
		change func(*conversation)
		open   string
		kinds  string
	}{
		"as it is":                      {func(*conversation) {}, "success", "A sudo, B root"},
		"descriptors 0, 1 and 2 closed": {func(c *conversation) { c.CloseLow = true }, "success", "A sudo, B root"},
		"somebody closed it":            {func(c *conversation) { c.Swap = "close" }, denied, "A sudo, O sudo"},
		"a file reuses its number":      {func(c *conversation) { c.Swap = "file" }, denied, "A sudo, O sudo"},
		"a socket reuses its number":    {func(c *conversation) { c.Swap = "socket" }, denied, "A sudo, O sudo"},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			p := listen(t, st.socket, agentThatClaimsSession(session, "root"))
			conv := conversation{Service: "sudo", User: "alice", RUser: "alice", UID: aliceUID, ConfDir: st.conf,
				Target: "root", Calls: "AO", Cgroup: cgroup(t, session)}
			c.change(&conv)
			got := st.runConversation(conv)
			if got.Results["open"] != c.open || p.waitForKinds(c.kinds) != c.kinds {
				t.Errorf("open %q, want %q; received %q, want %q", got.Results["open"], c.open, p.kinds(), c.kinds)
			}
			if got.Swapped != "" {
				t.Error(got.Swapped)
			}
		})
	}
}

// Real sudo in every form that opens a session: it reports the session on the connection of the account phase, the
// command does not inherit that connection, and it closes when sudo ends. Forms without a session send nothing.
func TestSudoUsesOneConnectionToTheAgentForItsWholeSession(t *testing.T) {
	s := newInstalledSandbox(t)
	s.enforce("postgres", "root")
	where := cgroup(t, session)
	const sockets = `for f in /proc/$$/fd/*; do case $(readlink $f) in socket:*) echo has $(readlink $f);; esac; done`
	for _, defaults := range []string{"Defaults use_pty\n", "Defaults !use_pty\n"} {
		s.write("/etc/sudoers", defaults+s.read("/etc/sudoers"), 0o440)
		for sentence, c := range map[string]struct {
			args []string
			want string
		}{
			"a command":           {[]string{"-u", "postgres", "sh", "-c", sockets}, "A sudo, B postgres"},
			"a login shell":       {[]string{"-i", "sh", "-c", sockets}, "A sudo-i, B root"},
			"in the background":   {[]string{"-b", "sh", "-c", sockets}, "A sudo, B root"},
			"another group":       {[]string{"-g", "sudo", "true"}, "A sudo, B alice"},
			"what does not exist": {[]string{"-u", "postgres", "/run/no-such-file"}, "A sudo"},
			"listing":             {[]string{"-l"}, "A sudo"},
			"validating":          {[]string{"-v"}, "A sudo"},
		} {
			t.Run(strings.TrimSpace(defaults)+", "+sentence, func(t *testing.T) {
				ended := make(chan struct{})
				p := s.startAgent(t, agentThatMovesCaller(t, where, "root postgres alice"))
				p.hungUp = ended
				got := s.runAs(aliceUID, append([]string{"sudo", "-n"}, c.args...)...)
				if strings.Contains(got.out, "has socket") || (got.code != 0 && sentence != "what does not exist") {
					t.Errorf("exit %d: %s", got.code, got.out)
				}
				select {
				case <-ended:
				case <-time.After(time.Minute):
					t.Error("the connection did not end with sudo")
				}
				if p.kinds() != c.want {
					t.Errorf("received %q, want %q", p.kinds(), c.want)
				}
			})
		}
	}
}
