//go:build root

package pamtest

import (
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/module/wire"
)

const denied = "Permission denied"

// stack is a PAM configuration that has our module, with the module's state directory and socket path.
type stack struct {
	*sandbox
	conf, state, socket string
}

// newStack creates a PAM stack that has only our module. The accounts in grantOnly need a grant. If grantOnly is nil,
// the host is in observe mode.
func newStack(s *sandbox, t testing.TB, module string, grantOnly []string) stack {
	t.Helper()
	dir, err := os.MkdirTemp(builds, "") // t.TempDir may be too long for a socket's path
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	st := stack{&sandbox{t, s.init}, filepath.Join(dir, "pam.d"), filepath.Join(dir, "enforcing"),
		filepath.Join(dir, "run", "pam.sock")}
	for _, d := range []string{st.conf, filepath.Dir(st.socket)} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if grantOnly != nil {
		if err := os.Mkdir(st.state, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range grantOnly {
		if err := os.WriteFile(filepath.Join(st.state, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	st.setLine(t, module+" socket="+st.socket+" state="+st.state)
	return st
}

// setLine writes the stack of every service, with call as the module and arguments in the account and session phases.
func (st stack) setLine(t testing.TB, call string) {
	t.Helper()
	text := "account required " + call + "\nsession required " + call + "\n"
	for _, service := range strings.Fields("sshd sudo sudo-i su su-l login doas polkit-1 runuser cron crond atd " +
		"systemd-user chfn chsh other") {
		if err := os.WriteFile(filepath.Join(st.conf, service), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// builds is the temporary directory for the compiled programs. It exists until the tests end.
var builds string

var builtModule = sync.OnceValues(func() (string, error) { return Build(builds, impatient(Module()), Strict) })

// impatient shortens a program's longest wait for the agent to a little more than deadline.
func impatient(p Program) Program {
	p.Flags = append(p.Flags, "-DPIM_WAIT_MS=1600")
	return p
}

func buildModule(t testing.TB) string {
	t.Helper()
	module, err := builtModule()
	must(t, err)
	return module
}

// call returns a conversation for the given service, account, real uid and PAM calls.
func call(service, user string, uid int, calls string) conversation {
	return conversation{Service: service, User: user, UID: uid, Calls: calls}
}

func TestModuleAsksAgentOnlyForPAMCallsThatNeedGrant(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	grantOnly := []string{"postgres", "root"}
	for sentence, c := range map[string]struct {
		grantOnly []string
		by        conversation
		asked     string            // of a peer that refuses
		want      map[string]string // verdicts
	}{
		"sudo by a person is asked in account": {grantOnly, call("sudo", "alice", aliceUID, "A"), "A sudo",
			results("account", denied)},
		"sudo -i is sudo": {grantOnly, call("sudo-i", "alice", aliceUID, "A"), "A sudo-i",
			results("account", denied)},
		"sudo's session is asked too": {grantOnly, call("sudo", "root", aliceUID, "O"), "O sudo",
			results("open", denied)},
		"sudo's close is reported and cannot fail": {grantOnly, call("sudo", "root", aliceUID, "C"), "C sudo",
			results("close", "success")},
		"sudo by root needs no grant": {grantOnly, call("sudo", "root", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"sudo whose account was skipped is not root's": {grantOnly, call("sudo", "root", 0, "O"), "O sudo",
			results("open", denied)},
		"sshd to a grant-only account is asked": {grantOnly, call("sshd", "postgres", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd to another account is not": {grantOnly, call("sshd", "alice", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"sshd to root by root's other name is": {grantOnly, call("sshd", "toor", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd to an account by its other name is": {grantOnly, call("sshd", "pg2", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd to a nonexistent account is": {grantOnly, call("sshd", "ghost", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd to a name with a slash is": {grantOnly, call("sshd", "x/../alice", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd to a name with a leading dot is": {grantOnly, call("sshd", ".hidden", 0, "A"), "A sshd",
			results("account", denied)},
		"sshd to a name over 128 bytes is": {grantOnly,
			call("sshd", strings.Repeat("a", 129), 0, "A"), "A sshd", results("account", denied)},
		"sshd's close is reported and cannot fail": {grantOnly, call("sshd", "postgres", 0, "C"), "C sshd",
			results("close", "success")},
		"su to a grant-only account is asked": {grantOnly, call("su", "postgres", aliceUID, "A"), "A su",
			results("account", denied)},
		"su to root is asked": {grantOnly, call("su", "root", aliceUID, "A"), "A su",
			results("account", denied)},
		"su to root's other name is asked": {grantOnly, call("su-l", "toor", aliceUID, "A"), "A su-l",
			results("account", denied)},
		"su to another account is not": {grantOnly, call("su", "mallory", aliceUID, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"su by root is not": {grantOnly, call("su", "postgres", 0, "AO"), "",
			results("account", "success", "open", "success")},
		"chfn by root, as adduser calls it, is not": {grantOnly, call("chfn", "root", 0, "A"), "",
			results("account", "success")},
		"chsh by a grant-only account is asked": {grantOnly, call("chsh", "postgres", postgresUID, "A"),
			"A chsh", results("account", denied)},
		"login of a grant-only account by a person": {grantOnly, call("login", "postgres", aliceUID, "A"),
			"A login", results("account", denied)},
		"login of root on the console, by getty": {grantOnly, call("login", "root", 0, "A"), "A login",
			results("account", denied)},
		"login of another account is not": {grantOnly, call("login", "alice", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"a daemon's login of a grant-only account": {grantOnly, call("vsftpd", "postgres", 0, "A"), "A vsftpd",
			results("account", denied)},
		"a daemon's login of another is not": {grantOnly, call("vsftpd", "alice", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"doas is asked whoever PAM_USER is": {grantOnly, call("doas", "alice", aliceUID, "A"), "A doas",
			results("account", denied)},
		"polkit is asked whoever PAM_USER is": {grantOnly, call("polkit-1", "alice", aliceUID, "A"),
			"A polkit-1", results("account", denied)},
		"polkit 127's helper has root's real uid": {grantOnly, call("polkit-1", "alice", 0, "A"),
			"A polkit-1", results("account", denied)},
		"cronie runs root's jobs": {grantOnly, call("crond", "root", 0, "A"), "", results("account", "success")},
		"cron as a grant-only account goes on": {grantOnly, call("cron", "postgres", 0, "AOC"), "",
			results("account", "success", "open", "success", "close", "success")},
		"a user manager goes on": {grantOnly, call("systemd-user", "postgres", 0, "AO"), "",
			results("account", "success", "open", "success")},
		"without grant-only accounts sudo is still asked": {[]string{}, call("sudo", "alice", aliceUID, "A"), "A sudo",
			results("account", denied)},
		"if root is not grant-only, su to root is not": {[]string{"postgres"}, call("su", "toor", aliceUID, "A"), "",
			results("account", "success")},
		"observing: sudo is asked and continues": {nil, call("sudo", "alice", aliceUID, "AOC"),
			"A sudo, O sudo, C sudo", results("account", "success", "open", "success", "close", "success")},
		"observing: sshd is asked and continues": {nil, call("sshd", "postgres", 0, "AOC"),
			"A sshd, O sshd, C sshd", results("account", "success", "open", "success", "close", "success")},
		"observing: su is not asked": {nil, call("su", "postgres", aliceUID, "AO"), "",
			results("account", "success", "open", "success")},
		"observing: doas is asked and continues": {nil, call("doas", "alice", aliceUID, "AO"), "A doas",
			results("account", "success", "open", "success")},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, c.grantOnly)
			p := listen(t, st.socket, denying)
			c.by.ConfDir = st.conf
			got := st.runConversation(c.by)
			if diff := cmp.Diff(c.want, got.Results); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
			if asked := p.waitForKinds(c.asked); asked != c.asked {
				t.Errorf("the agent was asked %q, want %q", asked, c.asked)
			}
			if c.grantOnly == nil && len(got.Shown) > 0 {
				t.Errorf("an observing host showed %q", got.Shown)
			}
		})
	}
}

func TestEveryAccountWithUIDZeroNeedsAGrantIfRootDoes(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	lines := strings.SplitAfter(passwd, "\n")
	lines[0], lines[1] = lines[1], lines[0] // uid 0 is toor before it is root
	s.write("/etc/passwd", strings.Join(lines, ""), 0o644)
	st := newStack(s, t, module, []string{"root"})
	for _, name := range []string{"root", "toor"} {
		c := call("sshd", name, 0, "A")
		c.ConfDir = st.conf
		if got := st.runConversation(c); got.Results["account"] != denied {
			t.Errorf("%s: %s, want %s", name, got.Results["account"], denied)
		}
	}
}

// results builds the expected conversationResult.Results from pairs of a call and its result.
func results(pairs ...string) map[string]string {
	m := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		m[pairs[i]] = pairs[i+1]
	}
	return m
}

func TestModuleSendsExpectedFieldsToAgentForSSHDAndSudo(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	const auth = "publickey ssh-ed25519-cert-v01@openssh.com AAAA"
	login := conversation{Service: "sshd", User: "postgres", RHost: "192.0.2.7", TTY: "ssh", Auth: auth, Calls: "AOC"}
	sudo := conversation{Service: "sudo", User: "alice", UID: aliceUID, RUser: "alice", TTY: "/dev/pts/0", Calls: "A"}
	for sentence, c := range map[string]struct {
		by    conversation
		kinds string
		want  []wire.Question
	}{
		"of an sshd login": {login, "A sshd, O sshd, C sshd", []wire.Question{
			&wire.Account{Service: "sshd", User: "postgres", RHost: "192.0.2.7"},
			&wire.Open{Service: "sshd", User: "postgres", RHost: "192.0.2.7", TTY: "ssh", AuthInfo: auth},
			&wire.Close{Service: "sshd", User: "postgres", RHost: "192.0.2.7", TTY: "ssh", AuthInfo: auth},
		}},
		"of a sudo run": {sudo, "A sudo", []wire.Question{&wire.Account{Service: "sudo", User: "alice",
			RUser: "alice"}}},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{"postgres"})
			p := listen(t, st.socket, allowing)
			c.by.ConfDir = st.conf
			st.runConversation(c.by)
			p.waitForKinds(c.kinds)
			var got []wire.Question
			for _, h := range p.questions() {
				got = append(got, h.q)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("questions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestUserSeesSanitizedRefusalReasonsAndRemarks(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, c := range map[string]struct {
		answer wire.Answer
		silent bool
		want   []string
	}{
		"a refusal's reason":                    {wire.Answer{Text: "no grant"}, false, []string{"error: no grant"}},
		"a refusal's reason, PAM_SILENT or not": {wire.Answer{Text: "no grant"}, true, []string{"error: no grant"}},
		"an allowance's remark": {wire.Answer{Allow: true, Text: "10 minutes left"}, false,
			[]string{"info: 10 minutes left"}},
		"no remark under PAM_SILENT": {wire.Answer{Allow: true, Text: "10 minutes left"}, true, nil},
		"nothing without a text":     {wire.Answer{Allow: true}, false, nil},
		"no escapes and no percent signs at work": {wire.Answer{Text: "\x1b[2J%s%n"}, false,
			[]string{"error: [2J%s%n"}},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			listen(t, st.socket, answering(c.answer))
			got := st.runConversation(conversation{Service: "sudo", User: "alice", UID: aliceUID, ConfDir: st.conf,
				Calls: "A", Silent: c.silent})
			if diff := cmp.Diff(c.want, got.Shown); diff != "" {
				t.Errorf("shown (-want +got):\n%s", diff)
			}
		})
	}
}

func frame(body string) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(body))), body...)
}

// validAnswer is the encoding of a valid answer that allows access.
var validAnswer = frame("PIM1\x01\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00")

func TestOnlyWellFormedAllowAnswerGrantsAccess(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	huge := append(frame("PIM1\x01\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00"), make([]byte, 1<<20)...)
	for sentence, c := range map[string]struct {
		do   script
		want string
	}{
		"an allowance":                          {sending(validAnswer), "success"},
		"an allowance in single bytes":          {sendingSlowly(validAnswer, 5*time.Millisecond), "success"},
		"an allowance just in time":             {delayed(500*time.Millisecond, sending(validAnswer)), "success"},
		"a refusal":                             {denying, denied},
		"a closed connection without an answer": {sending(nil), denied},
		"garbage":                               {sending([]byte("HTTP/1.1 200 OK\r\n\r\n")), denied},
		"verdict two": {sending(frame(
			"PIM1\x02\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00")), denied},
		"an allowance cut short":    {sending(validAnswer[:len(validAnswer)-1]), denied},
		"an allowance and one byte": {sending(append(validAnswer[:len(validAnswer):len(validAnswer)], 0)), denied},
		"an allowance twice":        {sending(append(validAnswer[:len(validAnswer):len(validAnswer)], validAnswer...)), denied},
		"a megabyte":                {sending(huge), denied},
		"an allowance with another magic": {sending(frame(
			"PIM2\x01\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00")), denied},
	} {
		t.Run(sentence, func(t *testing.T) {
			st := newStack(s, t, module, []string{})
			listen(t, st.socket, c.do)
			got := st.runConversation(conversation{Service: "sudo", User: "alice", UID: aliceUID, ConfDir: st.conf,
				Calls: "AO"})
			if diff := cmp.Diff(results("account", c.want, "open", c.want), got.Results); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
		})
	}
}

func sendingSlowly(b []byte, every time.Duration) script {
	return func(c *net.UnixConn, _ wire.Question) {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for i := range b {
			if _, err := c.Write(b[i : i+1]); err != nil {
				return
			}
			<-tick.C
		}
	}
}

func delayed(d time.Duration, do script) script {
	return func(c *net.UnixConn, q wire.Question) {
		time.Sleep(d)
		do(c, q)
	}
}

func TestClosingASessionNeverWaitsForTheAgent(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, []string{})
	p := listen(t, st.socket, neverAnswering)
	got := st.runWithoutWaiting(conversation{Service: "sudo", User: "root", UID: aliceUID, ConfDir: st.conf,
		Calls: "C"})
	if got.Results["close"] != "success" || !strings.HasPrefix(p.waitForKinds("C sudo"), "C sudo") {
		t.Errorf("%s, the agent received %q", got.Results["close"], p.kinds())
	}
}

// A restarting agent answers late, and sudo waits for it.
func TestSudoWaitsForARestartingAgent(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	st := newStack(s, t, module, []string{})
	listen(t, st.socket, delayed(time.Second, sending(validAnswer)))
	if got := st.runWithoutWaiting(sudoByAlice(st)); got.Results["account"] != "success" {
		t.Errorf("an answer after a second gives %s", got.Results["account"])
	}
}

func TestLateAgentAnswerDeniesAccess(t *testing.T) {
	s := newSandbox(t)
	module := buildModule(t)
	for sentence, do := range map[string]script{
		"silence": neverAnswering,
		"an allowance without an end of the stream": func(c *net.UnixConn, q wire.Question) {
			_, _ = c.Write(validAnswer)
			neverAnswering(c, q)
		},
		"an allowance that is sent too slowly": sendingSlowly(validAnswer, 200*time.Millisecond),
		"an allowance a moment too late":       delayed(deadline+200*time.Millisecond, sending(validAnswer)),
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			st := newStack(s, t, module, []string{})
			listen(t, st.socket, do)
			got := st.runConversation(conversation{Service: "sudo", User: "alice", UID: aliceUID, ConfDir: st.conf,
				Calls: "A"})
			lasted := got.Lasted["account"]
			if got.Results["account"] != denied || lasted < deadline {
				t.Errorf("%s after %v, want %s at the deadline", got.Results["account"], lasted, denied)
			}
		})
	}
}
