//go:build root

package report

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers/sudolog"
	"pim-ssh/pam/system"
)

// sudoLogEntry returns an entry of sudo's JSON log. It was submitted from milliseconds after begin, and logged to
// milliseconds after begin.
func sudoLogEntry(begin time.Time, from, to int, kind, as, command string) string {
	at := func(ms int) string {
		t := begin.Add(time.Duration(ms) * time.Millisecond)
		return fmt.Sprintf(`{"seconds": %d, "nanoseconds": %d}`, t.Unix(), t.Nanosecond())
	}
	return fmt.Sprintf(`{"%s": {"server_time": %s, "submit_time": %s, "submituser": "alice", "runuser": "%s", "command": "%s", "runargv": ["%[5]s"], "reason": "command not allowed"}}`,
		kind, at(to), at(from), as, command)
}

// matchSudoLog gives an agent a sudo log and sessions, and returns what it has reported once maxSessionWait has passed.
// The sessions in late arrive after the agent has read the log.
func matchSudoLog(t *testing.T, entries string, sessions, late []system.Session) []string {
	t.Helper()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	stem := m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	if err := os.WriteFile(filepath.Join(m.Dir, "sudoers"), nil, 0o440); err != nil {
		t.Fatal(err)
	}
	a := startReporter(m, Config{})
	if err := os.WriteFile(a.sudoRuns.file.Path, []byte(entries), 0o600); err != nil {
		t.Fatal(err)
	}
	for n, s := range append(slices.Clone(sessions), late...) {
		if n == len(sessions) {
			a.sudoRuns.poll()
		}
		s.N = uint64(n + 1)
		s.Stem = stem
		s.Service = "sudo"
		s.Opened = statement.Time(s.Asked / 1e9)
		if n%2 == 1 { // put every other session in the unit of its login's grant, which ends first
			s.Stem = broker.Stem(strings.Repeat("a", len(stem)))
			s.Grants = []broker.Stem{stem, s.Stem}
		}
		a.sudoRuns.sessionStarted(s)
	}
	a.sudoRuns.poll()
	m.Clock.Pass(maxSessionWait + time.Second)
	a.sudoRuns.poll()
	a.Flush()
	names, err := a.agentDir.List(storage.ReportDir)
	if err != nil {
		t.Fatal(err)
	}
	if last := a.LastNumber(); last != uint64(len(names)) {
		t.Errorf("%d reports used %d numbers, which leaves a gap", len(names), last)
	}
	var reported []string
	for _, name := range names {
		r, err := a.read(name)
		if err != nil {
			t.Fatal(err)
		}
		reported = append(reported, strings.Join(strings.Fields(fmt.Sprint(r.What, " ", r.Session, " ", r.Account, " ",
			r.Command, " ", r.Why)), " "))
		if r.Grant != string(stem.Grant()) {
			t.Errorf("%s: under %q", reported[len(reported)-1], r.Grant)
		}
	}
	if _, err := os.Stat(a.sudoRuns.file.Taken); !os.IsNotExist(err) {
		t.Errorf("what was taken is kept: %v", err)
	}
	return reported
}

func TestEachSudoLogEntryIsAttributedToTheSessionThatRanIt(t *testing.T) {
	now := time.Now()
	asked := func(ms int, as statement.Account) system.Session {
		return system.Session{Caller: "alice", Account: as,
			Asked: now.Add(time.Duration(ms) * time.Millisecond).UnixNano(), Connected: true}
	}
	typed := func(ms int, command string) system.Session {
		s := asked(ms, "root")
		s.Cmdline = "sudo\x00-n\x00" + command + "\x00"
		return s
	}
	for sentence, c := range map[string]struct {
		log      string
		sessions []system.Session
		want     []string
		late     []system.Session // known after the log was read
	}{
		"one after the other": {sudoLogEntry(now, 0, 6, "accept", "root", "/a") +
			sudoLogEntry(now, 100, 106, "accept", "root", "/b"),
			[]system.Session{asked(103, "root"), asked(3, "root")}, []string{"ran s-2 root /a", "ran s-1 root /b"},
			nil},
		"known late, and another fits": {sudoLogEntry(now, 0, 30, "accept", "root", "/a") +
			sudoLogEntry(now, 20, 31, "accept", "root", "/b"), []system.Session{asked(25, "root")},
			[]string{"ran s-2 root /a", "ran s-1 root /b"}, []system.Session{asked(3, "root")}},
		"side by side, as two accounts": {sudoLogEntry(now, 0, 6, "accept", "root", "/a") +
			sudoLogEntry(now, 1, 5, "accept", "postgres", "/b"),
			[]system.Session{asked(3, "postgres"), asked(3, "root")},
			[]string{"ran s-1 postgres /b", "ran s-2 root /a"}, nil},
		"sudo 1.9.16, logged in another order": {sudoLogEntry(now, 50, 50, "accept", "root", "/bin/bash") +
			sudoLogEntry(now, 60, 60, "accept", "root", "/b") + sudoLogEntry(now, 70, 70, "accept", "root", "/a"),
			[]system.Session{typed(1, "/a"), typed(2, "/b"), typed(3, "-i")},
			[]string{"ran s-2 root /b", "ran s-1 root /a", "ran s-3 root /bin/bash"}, nil},
		"with a group": {strings.Replace(sudoLogEntry(now, 0, 6, "accept", "root", "/a"), `"runuser"`, `"rungroup": "adm", "runuser"`, 1),
			[]system.Session{asked(3, "root")}, []string{"ran s-1 root sudo -g adm /a"}, nil},
		"refused for its account's name": {sudoLogEntry(now, 0, 6, "accept", "odd$", "/a"), nil, nil, nil},
		"each line once": {sudoLogEntry(now, 0, 6, "accept", "root", "/a") +
			sudoLogEntry(now, 1, 7, "accept", "root", "/b"),
			[]system.Session{asked(3, "root"), asked(4, "root")}, []string{"ran s-1 root /a", "ran s-2 root /b"},
			nil},
		"a line of nobody's": {sudoLogEntry(now, 0, 6, "accept", "root", "/a"), []system.Session{asked(60, "root")},
			[]string{"ran root /a no session that this agent knows of", "ran s-1 root sudo " + unlogged}, nil},
		"another caller's": {sudoLogEntry(now, 0, 6, "accept", "root", "/a"),
			[]system.Session{{Caller: "erin", Account: "root", Asked: now.UnixNano(), Connected: true}},
			[]string{"ran root /a no session that this agent knows of", "ran s-1 root sudo " + unlogged}, nil},
		"what sudo refused": {sudoLogEntry(now, 0, 6, "reject", "root", "/a") +
			sudoLogEntry(now, 7, 8, "reject", "root", "/a") + sudoLogEntry(now, 9, 10, "reject", "root", "/b"),
			nil, []string{"refused alice sudo: command not allowed: /a as root",
				"refused alice sudo: command not allowed: /b as root"}, nil},
		"a refusal without times, as for requiretty": {`{"reject": {"reason": "no tty", "submit_time": {"seconds": 0},
			"submituser": "alice", "runuser": "root", "command": "/a"}}`, nil,
			[]string{"refused alice sudo: no tty: /a as root"}, nil},
		"a sub-command takes no later session": {sudoLogEntry(now, 0, 6, "accept", "root", "/a") +
			sudoLogEntry(now, 0, 104, "accept", "root", "/sub") + sudoLogEntry(now, 100, 106, "accept", "root", "/b"),
			[]system.Session{asked(3, "root"), asked(103, "root")},
			[]string{"ran s-1 root /a", "ran s-1 root /sub", "ran s-2 root /b"}, nil},
		"PAM's refusal in German is not reported again": {strings.Replace(sudoLogEntry(now, 0, 6, "alert", "root",
			"/a"), "command not allowed", "PAM account management error: Zugriff verweigert", 1), nil, nil, nil},
		"open_session asked": {sudoLogEntry(now, 0, 6, "accept", "root", "/a"),
			[]system.Session{{Caller: "alice", Account: "root", Asked: now.Add(300 * time.Millisecond).UnixNano()}},
			[]string{"ran s-1 root /a"}, nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			if diff := cmp.Diff(c.want, matchSudoLog(t, c.log, c.sessions, c.late)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// Attack: sudo's refusal contains what the person typed, which differs each time. This would fill the record of all
// brokers.
func TestThreat_ReportsOfDistinctSudoRefusalsAreBounded(t *testing.T) {
	a := newReportingHost(t)
	m := a.Machine
	const many = 40
	var entries strings.Builder
	for n := range many {
		fmt.Fprintf(&entries, `{"reject": {"submituser": "alice", "runuser": "nobody", "command": "/usr/bin/printf",
			"reason": "you are not allowed to set the following environment variables: NAME%d"}}`, n)
	}
	if err := os.WriteFile(a.sudoRuns.file.Path, []byte(entries.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	a.sudoRuns.poll()
	if n := strings.Count(m.Log.String(), "sudo refused"); n < maxRefusals || n >= many {
		t.Errorf("%d of %d refusals told, want %d\n%.2000s", n, many, maxRefusals, m.Log)
	}
	a.Flush()
	for n := range many {
		a.Refused("sshd", "erin", "", fmt.Sprint("pid ", n, " is gone"))
	}
	if n := len(a.queue.reports); n != maxRefusals {
		t.Errorf("%d of %d refusals told, want %d", n, many, maxRefusals)
	}
}

func TestSessionsAwaitingSudoLogEntryAreLimited(t *testing.T) {
	r := &sudoRuns{file: sudolog.Log{Path: "sudo.json"}, waiting: map[broker.Stem]bool{}}
	for n := range maxSessions + 1 {
		r.sessionStarted(system.Session{Service: "sudo", Asked: int64(n)})
	}
	r.takeStarted()
	r.sessionStarted(system.Session{Service: "sudo"})
	r.takeStarted()
	if len(r.sessions) != maxSessions {
		t.Errorf("%d sessions wait", len(r.sessions))
	}
}

func TestCommandsDroppedFromSudosLogLeaveAGap(t *testing.T) {
	a := newReportingHost(t)
	a.WriteFile(a.sudoRuns.file.Path, strings.Repeat(" ", 16<<20+1), 0o600)
	a.sudoRuns.poll()
	a.save(newReport(statement.SessionRefused, 1))
	if got := a.Reports()[0].Sequence; got != 2 {
		t.Errorf("the first report has the number %d", got)
	}
}

// The agent dies before it has read sudo's log, and the grant is revoked before the next agent reads it.
func TestSudoRunIsReportedAfterItsGrantEnded(t *testing.T) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	d := m.Deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	stem := m.StoreGrant(d)
	ran := m.Clock.Wall()
	if err := m.AgentDir().PutTombstone(d.Request.Hash(), storage.Tombstone{How: "revoke", At: statement.TimeOf(ran) + 2}); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(10 * time.Second)
	a := startReporter(m, Config{})
	m.WriteFile(a.sudoRuns.file.Path, sudoLogEntry(ran, 0, 6, "accept", "root", "/before")+
		sudoLogEntry(ran, 5000, 5006, "accept", "root", "/after"), 0o600)
	a.sudoRuns.poll()
	m.Clock.Pass(maxWait)
	a.sudoRuns.poll()
	got := slices.DeleteFunc(m.Reports(), func(r statement.Report) bool { return r.What != statement.CommandRan })
	if len(got) != 1 || got[0].Command != "/before" || got[0].Grant != string(stem.Grant()) {
		t.Errorf("reported %+v\n%s", got, m.Log)
	}
}

// alice runs a command with sudo and cancels her grant at once. The command still waits for its line in sudo's log.
func TestLastSudoCommandIsReportedBeforeFinalGrantEndReport(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	passTime := func(a *reportingHost) {
		a.sudoRuns.poll()
		a.Clock.Pass(minWait)
		a.sudoRuns.poll()
	}
	for name, c := range map[string]struct {
		backlog int
		then    func(*reportingHost)
	}{
		"the line is matched":         {0, passTime},
		"the end overtakes a backlog": {2 * leastOvertaken, passTime},
		"the agent stops":             {0, func(a *reportingHost) { a.sudoRuns.run(stopped) }},
	} {
		t.Run(name, func(t *testing.T) {
			m := hosttest.NewMachine(t, brokertest.New(t, nil))
			stem := m.StoreGrant(m.Deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
			now := m.Clock.Wall()
			m.WriteFile(filepath.Join(m.Dir, "sudoers"), "", 0o440)
			a := startReporter(m, Config{})
			var sent []string
			send := func(want ...string) {
				t.Helper()
				a.Flush()
				err := a.sendAll(t.Context(), func(_ context.Context, p statement.Proof) error {
					opened, err := statement.Open(p)
					if r, _ := opened.Body.(statement.Report); r.Grant == string(stem.Grant()) {
						sent = append(sent, fmt.Sprint(r.What, " ", r.Command, r.Why))
					}
					return err
				})
				if diff := cmp.Diff(want, sent); err != nil || diff != "" {
					t.Fatal(err, diff)
				}
			}
			for n := range c.backlog {
				a.save(newReport(statement.SessionRefused, n))
			}
			m.WriteFile(a.sudoRuns.file.Path, sudoLogEntry(now, 0, 6, "accept", "root", "/x"), 0o600)
			a.sudoRuns.sessionStarted(system.Session{N: 1, Stem: stem, Service: "sudo", Caller: "alice", Account: "root",
				Asked: now.UnixNano(), Opened: statement.TimeOf(now), Connected: true, Cmdline: "sudo\x00/x\x00"})
			a.Ended(stem, "revoke", 0, 0, false)
			send("ended revoked" + statement.WhyAhead)
			c.then(a)
			send("ended revoked"+statement.WhyAhead, "ran /x", "ended "+statement.WhyCaughtUp)

			sent = nil
			a.Ended(stem, "revoke", 0, 0, false) // nothing waits any more
			send("ended revoked")
		})
	}
}

// The agent is killed after a sudo run, and the grant ends before the next agent has read the run's line.
func TestRestartedAgentReadsSudosLogBeforeReportingAGrantsEnd(t *testing.T) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	stem := m.StoreGrant(m.Deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	ran := m.Clock.Wall()
	m.WriteFile(m.AgentDir().Path(storage.SudoTakenFile), sudoLogEntry(ran, 0, 6, "accept", "root", "/taken"), 0o600)
	m.WriteFile(m.AgentDir().Path("sudo.json"), sudoLogEntry(ran, 10, 16, "accept", "root", "/unread"), 0o600)
	m.Clock.Pass(time.Minute)
	a := startReporter(m, Config{})
	a.Ended(stem, "revoke", 0, 0, false)
	for range 3 {
		a.sudoRuns.poll()
		m.Clock.Pass(maxWait)
	}
	a.Ended(stem, "revoke", 0, 0, false) // nothing waits any more
	a.Flush()
	var got []string
	for _, r := range m.Reports() {
		if r.What == statement.GrantEnded {
			got = append(got, r.Why)
		} else if r.What == statement.CommandRan {
			got = append(got, r.Command)
		}
	}
	if diff := cmp.Diff([]string{"revoked" + statement.WhyAhead, "/taken", "/unread", statement.WhyCaughtUp, "revoked"}, got); diff != "" {
		t.Error(diff)
	}
}
