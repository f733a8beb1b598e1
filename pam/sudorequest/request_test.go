//go:build root

package sudorequest

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/agenttest"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/recording/recorder"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
)

const restart = "/usr/bin/systemctl restart postgresql"

// The test binary acts as pim-record if it gets that program's arguments.
func TestMain(m *testing.M) {
	if code, isValid := recorder.Run(); isValid {
		os.Exit(code)
	}
	hosttest.RunTests(m)
}

// serverHost is an enforcing host with a real agent, which has just received a heartbeat. Its clocks are stopped.
type serverHost struct {
	*Server
	m                     *hosttest.Machine
	agent                 *agenttest.Agent
	reporter              *report.Reporter
	asks, pam, principals string // the paths of the sockets
}

func newServerHost(t *testing.T, edit func(*policy.Document), agentEdits ...func(*agent.Config)) *serverHost {
	s := &serverHost{m: hosttest.NewMachine(t, brokertest.New(t, edit))}
	s.m.Enforce()
	s.m.Clock.Stop()
	s.agent = agenttest.New(s.m, func(l *ledger.Ledger, files *storage.AgentDir) (_ agenttest.Reporter, err error) {
		s.reporter, err = report.New(report.Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files, Clock: s.m.Clock.Clock(), Log: s.m.Log.Logger()})
		return s.reporter, err
	}, agentEdits...)
	if err := s.agent.TakeBeat(); err != nil {
		t.Fatal(err)
	}
	dir, _ := agenttest.Run(s.m, s.agent)
	s.asks = dir + "/ask.sock"
	s.pam = dir + "/pam.sock"
	s.principals = dir + "/principals.sock"
	l, err := Listen(s.asks)
	if err != nil {
		t.Fatal(err)
	}
	s.Server = New(Config{Agent: s.agent.Agent, Report: s.reporter.Put, Clock: s.m.Clock.Clock(), Random: rand.Reader,
		Log: s.m.Log.Logger()})
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(t.Context(), l) })
	t.Cleanup(serving.Wait)
	return s
}

// commandRequests returns the requests for commands that were reported.
func (s *serverHost) commandRequests() []statement.Report {
	s.reporter.Flush()
	return slices.DeleteFunc(s.m.Reports(), func(r statement.Report) bool { return r.What != statement.CommandRequested })
}

func sudoAccount(user string) *wire.Account {
	return &wire.Account{Service: "sudo", User: user, RUser: user}
}

func TestSudoRequestIsAllowedOnlyWhileGrantCoversCommand(t *testing.T) {
	s := newServerHost(t, nil)
	alice := hosttest.NewCaller(t, hosttest.AliceUID, hosttest.AliceUID)
	q := &wire.Ask{User: "alice", As: "root", Command: restart, Why: "INC-42"}
	first := alice.Ask(s.asks, q)
	code, role, _ := strings.Cut(first.Text, " ")
	if _, err := statement.ParseAskCode(code); err != nil || role != "db-admin" || first.Allow || first.Seconds < 599 ||
		first.Seconds > 600 {
		t.Fatalf("%+v\n%s", first, s.m.Log)
	}
	if repeated := alice.Ask(s.asks, q); repeated.Text != first.Text {
		t.Errorf("the same words again: %+v", repeated)
	}
	wait.For(t, "the report", func() bool { return len(s.commandRequests()) == 1 })
	got := s.commandRequests()[0]
	want := statement.Report{Head: got.Head, Sequence: got.Sequence, What: statement.CommandRequested,
		Service: "pim-ssh", Account: "alice", At: got.At, Why: "INC-42",
		Command: restart, Asked: &statement.CommandRequest{Code: statement.AskCode(code), Role: "db-admin", As: "root",
			Duration: 3600}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}

	waiting := *q
	waiting.Code = code
	if got := alice.Ask(s.asks, &waiting); got != (wire.Answer{}) {
		t.Errorf("while nobody has approved: %+v", got)
	}
	granted := s.m.Deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	s.m.Clock.Pass(time.Since(s.m.Clock.Wall())) // to when it was signed
	s.m.StoreGrant(granted)
	s.agent.Reload()
	wait.For(t, "the command allowed", func() bool { return alice.Ask(s.asks, &waiting).Allow })
	if got := alice.Ask(s.asks, q); !got.Allow {
		t.Errorf("asked under a grant: %+v", got)
	}
	if got := hosttest.NewCaller(t, hosttest.ErinUID, hosttest.ErinUID).Ask(s.asks,
		&wire.Ask{User: "erin", As: "root", Command: restart, Code: code}); got.Allow {
		t.Error("alice's grant is erin's too")
	}
	other := &wire.Ask{User: "alice", As: "root", Command: "/usr/bin/id", Code: code}
	if got := alice.Ask(s.asks, other); got.Allow {
		t.Error("allowed what no rule of the grant names")
	}
	if err := s.m.AgentDir().PutTombstone(granted.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	s.agent.Reload()
	s.m.WaitPresent(granted.Stem(), false)
	if got := alice.Ask(s.asks, &waiting); got.Allow {
		t.Error("allowed under what was revoked")
	}
}

func TestRefusalNamesRolesThatCannotBeRequestedOnTheHost(t *testing.T) {
	s := newServerHost(t, func(doc *policy.Document) {
		doc.V = policy.Version
		root := doc.Roles["root"]
		root.Accounts = []statement.Account{"postgres", "root"}
		root.SudoFrom = "postgres"
		doc.Roles["root"] = root
	})
	const want = "these roles allow that command, but you must request them on your workstation: root (sudo from postgres);"
	for user, uid := range map[string]int{"alice": hosttest.AliceUID, "postgres": hosttest.PostgresUID} {
		for _, role := range []string{"", "root"} {
			got := hosttest.NewCaller(t, uid, uid).Ask(s.asks, &wire.Ask{User: user, As: "root", Command: "/usr/bin/id", Role: role})
			if got.Allow || got.Seconds > 0 || !strings.Contains(got.Text, want) {
				t.Errorf("%s with --role=%s: %+v", user, role, got)
			}
		}
	}
}

// People who are eligible for nothing cannot add to the record, whatever they send.
func TestIneligibleRequestIsNotReported(t *testing.T) {
	s := newServerHost(t, nil)
	for sentence, c := range map[string]struct {
		real, effective int
		q               wire.Question
		want            string
	}{
		"not eligible for what would let them": {hosttest.ErinUID, hosttest.ErinUID,
			&wire.Ask{User: "erin", As: "root", Command: "/usr/bin/id"},
			"none of the roles that you can request allows that command as root on db1; try: pim-ssh roles"},
		"eligible, but not for this role": {hosttest.ErinUID, hosttest.ErinUID,
			&wire.Ask{User: "erin", As: "root", Command: restart, Role: "root"}, "root does not allow that command"},
		"no person at all": {hosttest.PostgresUID, hosttest.PostgresUID,
			&wire.Ask{User: "postgres", As: "root", Command: restart},
			"request them on your workstation: db-admin (sudo from the user's own account), root (sudo from"},
		"who says to be alice": {hosttest.ErinUID, hosttest.ErinUID,
			&wire.Ask{User: "alice", As: "root", Command: restart},
			"account alice has uid 61001, but the caller's real uid is 61002"},
		"a setuid program that alice started": {hosttest.AliceUID, hosttest.ErinUID,
			&wire.Ask{User: "alice", As: "root", Command: restart}, "a setuid program cannot request"},
		"root": {0, 0, &wire.Ask{User: "root", As: "root", Command: restart}, "uid 0"},
		"longer than the role allows": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "root", Command: restart, For: "99999"},
			"db-admin can be requested for at most 4h; try: --for 4h"},
		"no duration": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "root", Command: restart, For: "-1"}, "not a positive number of seconds"},
		"a command without its path": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "root", Command: "systemctl restart postgresql"}, "expected an absolute path"},
		"a command with an escape": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "root", Command: "/usr/bin/id \x1b[2J"}, "control character"},
		"a command nobody would read": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "root", Command: "/usr/bin/id " + strings.Repeat("x", 600)},
			"put it in a script"},
		"a reason nobody would read": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "root", Command: restart, Why: strings.Repeat("x", 301)}, "reason: 301 bytes"},
		"an account that is none": {hosttest.AliceUID, hosttest.AliceUID,
			&wire.Ask{User: "alice", As: "ALL", Command: restart}, "account \"ALL\""},
		"PAM's question":   {hosttest.AliceUID, hosttest.AliceUID, sudoAccount("alice"), ""},
		"how the agent is": {hosttest.AliceUID, hosttest.AliceUID, &wire.Status{}, ""},
	} {
		t.Run(sentence, func(t *testing.T) {
			got := hosttest.NewCaller(t, c.real, c.effective).Ask(s.asks, c.q)
			if got.Allow || got.Seconds > 0 || !strings.Contains(got.Text, c.want) || (c.want == "" && got.Text != "") {
				t.Errorf("%+v, want %q", got, c.want)
			}
		})
	}
	for _, socket := range []string{s.pam, s.principals} {
		if got := hosttest.NewCaller(t, 0, 0).Ask(socket,
			&wire.Ask{User: "alice", As: "root", Command: restart}); got != (wire.Answer{}) {
			t.Errorf("%s answers an ask: %+v", socket, got)
		}
	}
	if n := len(s.commandRequests()); n > 0 {
		t.Errorf("%d reports", n)
	}
}

func TestRequestPrefersRoleThatNamesTheCommand(t *testing.T) {
	s := newServerHost(t, func(doc *policy.Document) {
		first := doc.Roles["root"]
		first.Emergency = true
		first.PlainKey = true
		doc.Roles["all-at-once"] = first
	})
	alice := hosttest.NewCaller(t, hosttest.AliceUID, hosttest.AliceUID)
	for sentence, c := range map[string]struct {
		command, role, want string
	}{
		"one that names it before one that allows all": {restart, "", "db-admin"},
		"one that allows all, and no emergency":        {"/usr/bin/id", "", "root"},
		"the one that was named":                       {restart, "root", "root"},
	} {
		got := alice.Ask(s.asks, &wire.Ask{User: "alice", As: "root", Command: c.command, Role: c.role})
		if _, role, _ := strings.Cut(got.Text, " "); role != c.want {
			t.Errorf("%s: %+v", sentence, got)
		}
	}
	w := request{CommandRequest: statement.CommandRequest{As: "root"}, command: resolveDir("/bin/ls /root")}
	if got := coverageOf([]policy.SudoRule{{As: "root", Commands: []policy.Command{"/bin/ls /root"}}},
		w); got != coveredExactly {
		t.Errorf("/bin is not where it leads to: %v for %s", got, w.command)
	}
}

func TestSudoRequestIsRefusedWhileHostIsOfflineOrObserving(t *testing.T) {
	q := &wire.Ask{User: "alice", As: "root", Command: restart}
	t.Run("it only observes", func(t *testing.T) {
		s := newServerHost(t, nil)
		if err := os.Remove(filepath.Join(s.m.Dir, "enforcing")); err != nil {
			t.Fatal(err)
		}
		if got := hosttest.NewCaller(t, hosttest.AliceUID, hosttest.AliceUID).Ask(s.asks, q); !strings.Contains(got.Text, "db1 is in observe mode") {
			t.Errorf("%+v", got)
		}
	})
	t.Run("it is cut off", func(t *testing.T) {
		s := newServerHost(t, nil)
		s.m.Clock.Pass(time.Minute)
		if got := hosttest.NewCaller(t, hosttest.AliceUID, hosttest.AliceUID).Ask(s.asks, q); !strings.Contains(got.Text, "cannot reach the brokers") {
			t.Errorf("%+v", got)
		}
	})
}

// Eligible people cannot fill the record either, also not with other words each time.
func TestThreat_SudoRequestsAreRateLimitedPerUser(t *testing.T) {
	s := newServerHost(t, nil)
	alice := hosttest.NewCaller(t, hosttest.AliceUID, hosttest.AliceUID)
	erin := hosttest.NewCaller(t, hosttest.ErinUID, hosttest.ErinUID)
	made := 0
	for hour := range 12 {
		for i := range 5 {
			if alice.Ask(s.asks, &wire.Ask{User: "alice", As: "root", Command: restart,
				Why: fmt.Sprint(hour, i)}).Seconds > 0 {
				made++
			}
		}
		if hour == 0 && made != maxOpenPerUID {
			t.Errorf("%d codes at once", made)
		}
		s.codes.mu.Lock()
		clear(s.codes.open) // ten minutes later
		s.codes.mu.Unlock()
	}
	if made != maxPerHour {
		t.Errorf("%d codes within an hour", made)
	}
	if got := erin.Ask(s.asks, &wire.Ask{User: "erin", As: "root", Command: restart}); got.Seconds == 0 {
		t.Errorf("erin pays for it: %+v", got)
	}
	wait.For(t, "the reports", func() bool { return len(s.commandRequests()) == maxPerHour+1 })
}

// Mallory takes every place on the socket and sends nothing. This does not delay sudo, and hardly delays alice.
func TestThreat_FullRequestSocketDelaysNobodyElse(t *testing.T) {
	s := newServerHost(t, nil)
	for range 200 { // as root here: the places are counted by uid
		conn, err := net.Dial("unix", s.asks)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if got := hosttest.NewCaller(t, hosttest.ErinUID, 0).Ask(s.pam, sudoAccount("erin")); got.Allow || got.Text == "" {
		t.Errorf("sudo: %+v", got)
	}
	if got := hosttest.NewCaller(t, hosttest.AliceUID, hosttest.AliceUID).Ask(s.asks,
		&wire.Ask{User: "alice", As: "root", Command: restart}); got.Seconds == 0 {
		t.Errorf("alice: %+v", got)
	}
}

func TestAccountNotInThePolicyCanRequestSudoIfSSOUsersAreEligible(t *testing.T) {
	for eligible, want := range map[policy.Name]bool{"corp:dba": true, "alice": false} {
		s := newServerHost(t, func(doc *policy.Document) {
			brokertest.NewProvider(t, "corp").AddTo(doc)
			role := doc.Roles["db-admin"]
			role.Eligible = []policy.Name{eligible}
			doc.Roles["db-admin"] = role
		})
		for account, uid := range map[string]int{"zoe": hosttest.ZoeUID, "postgres": hosttest.PostgresUID} {
			got := hosttest.NewCaller(t, uid, uid).Ask(s.asks, &wire.Ask{User: account, As: "root", Command: restart})
			if hasCode := got.Seconds > 0; hasCode != (want && account == "zoe") {
				t.Errorf("%s, where %s is eligible: %+v", account, eligible, got)
			}
		}
	}
}
