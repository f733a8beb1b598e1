//go:build root

package agent

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// serveWithGrant starts an agent under which alice holds db-admin on db1.
func serveWithGrant(t *testing.T) (*serving, broker.Stem) {
	t.Helper()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	s := m.serve()
	s.settle()
	return s, stem
}

// wantSessionReports waits until the agent has logged these numbers of opened and closed sessions, and then checks that
// it logs no more.
func (s *serving) wantSessionReports(opened, closed int) {
	s.m.T.Helper()
	count := func(what string) int { return strings.Count(s.m.Log.String(), `msg="session `+what) }
	wait.For(s.m.T, fmt.Sprintf("%d sessions opened, %d closed", opened, closed), func() bool {
		return count("opened") >= opened && count("closed") >= closed
	})
	s.settle()
	s.reporter.Flush()
	if count("opened") != opened || count("closed") != closed {
		s.m.T.Errorf("%d sessions opened and %d closed, want %d and %d\n%s", count("opened"), count("closed"), opened,
			closed, s.m.Log)
	}
}

// waitNothingLeft waits until a grant has no sessions left in memory, in the run directory or in its unit. The cgroups
// that are prepared for future sessions may remain.
func (s *serving) waitNothingLeft(stem broker.Stem) {
	s.m.T.Helper()
	cgroup, _ := s.cgroupOf(stem)
	wait.For(s.m.T, "nothing left", func() bool {
		s.settle()
		files, err := os.ReadDir(filepath.Join(s.config.RunDir, sessionsDir))
		return err == nil && len(files) == 0 && len(s.sessions.ofGrant(stem)) == 0 &&
			len(cgroup.SessionNames()) <= maxPrepared
	})
}

func TestPAMAccountPhaseMovesSudoIntoSessionCgroup(t *testing.T) {
	t.Parallel()
	s, stem := serveWithGrant(t)
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	got := sudo.Ask(s.pam, sudoAccount("alice"))
	if want := (wire.Answer{Allow: true, Seconds: got.Seconds, Session: stem.Unit() + "/s-1",
		RunAs: "postgres root"}); got != want || got.Seconds == 0 {
		t.Fatalf("%+v, want %+v", got, want)
	}
	if !strings.Contains(sudo.Cgroups(), "/"+got.Session+"\n") {
		t.Fatalf("said to be in %s, is in %s", got.Session, sudo.Cgroups())
	}
	sudo.BeginSession("postgres")
	wait.For(t, "it begun", func() bool { return !s.sessions.ofGrant(stem)[0].IsPending() })
	if of := s.sessions.ofGrant(stem)[0]; of.Account != "postgres" || of.Process.PID != sudo.Cmd.Process.Pid {
		t.Errorf("%+v", of)
	}
	s.wantSessionReports(1, 0)
	sudo.CloseConnection() // PAM ends, and what the run left in the background may live on
	s.wantSessionReports(1, 1)
	s.settle()
	if len(s.sessions.ofGrant(stem)) != 1 {
		t.Error("forgotten while something of it lives")
	}
	sudo.Kill()
	s.waitNothingLeft(stem)
	s.wantSessionReports(1, 1)
}

// sudo -l and sudo -v ask the account question and open nothing; so does a run that sudoers, or another module, refuses
// after that.
func TestSudoThatRunsNoCommandIsNotReportedAsSession(t *testing.T) {
	s, stem := serveWithGrant(t)
	for range 40 {
		list := hosttest.NewCaller(t, hosttest.AliceUID, 0)
		if got := list.Ask(s.pam, sudoAccount("alice")); got.Session == "" {
			t.Fatalf("%+v\n%s", got, s.m.Log)
		}
		list.Kill()
	}
	s.wantSessionReports(0, 0)
	s.waitNothingLeft(stem)
}

// The module does not wait until the agent has read its message: the run may be over by then, and its cgroup gone.
func TestSudoRunIsReportedEvenIfItExitsImmediately(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	a, stem, cgroup := m.startWithGrant(deployment)
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	started, err := a.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
		Process: system.Process{PID: sudo.Cmd.Process.Pid}, Service: "sudo", Connected: true}, cgroup)
	if err = errors.Join(err, a.sessions.finishStart(started, 0)); err != nil {
		t.Fatal(err)
	}
	sudo.Kill()
	wait.For(t, "its cgroup gone", func() bool {
		a.reconcile(t.Context())
		return !slices.Contains(cgroup.SessionNames(), started.Name())
	})
	ours, theirs := socketPair(t)
	if err := errors.Join(wire.WriteQuestion(theirs, &wire.Begun{User: "postgres"}), theirs.Close()); err != nil {
		t.Fatal(err)
	}
	a.watchSession(t.Context(), ours, started)
	for i, want := range []statement.ReportWhat{statement.SessionOpened, statement.SessionClosed} {
		if len(m.reportsOf(a)) <= i {
			t.Fatalf("nobody reports %s\n%s", want, m.Log)
		}
		if got := m.reportsOf(a)[i]; got.What != want || got.Account != "postgres" || got.Session != started.Name() {
			t.Errorf("%+v, want %s", got, want)
		}
	}
	a.reconcile(t.Context())
	if len(a.sessions.ofGrant(stem)) != 0 || len(m.reportsOf(a)) != 2 {
		t.Errorf("known %+v, %d reports", a.sessions.ofGrant(stem), len(m.reportsOf(a)))
	}
}

func socketPair(t *testing.T) (ours, theirs *net.UnixConn) {
	t.Helper()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	conns := make([]*net.UnixConn, 2)
	for i, fd := range fds {
		f := os.NewFile(uintptr(fd), "pair")
		conn, err := net.FileConn(f)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		conns[i] = conn.(*net.UnixConn)
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conns[0], conns[1]
}

// A connection may begin the one session that it started, once. No other message there, and no message elsewhere, can
// begin, open, move or keep anything.
func TestSessionStartIsAcceptedOnlyOnConnectionThatCreatedIt(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		say     func(s *serving, sudo *hosttest.Caller) *hosttest.Caller
		reports int
		said    string // in the journal
	}{
		"nothing": {say: func(_ *serving, sudo *hosttest.Caller) *hosttest.Caller { return sudo }},
		"that it began": {say: func(_ *serving, sudo *hosttest.Caller) *hosttest.Caller {
			sudo.BeginSession("postgres")
			return sudo
		}, reports: 1},
		"that twice": {say: func(_ *serving, sudo *hosttest.Caller) *hosttest.Caller {
			sudo.BeginSession("postgres")
			sudo.BeginSession("root")
			return sudo
		}, reports: 1, said: "unexpected message from a session"},
		"as nobody": {say: func(_ *serving, sudo *hosttest.Caller) *hosttest.Caller { sudo.BeginSession(""); return sudo },
			said: "ignored a session start message"},
		"as two lines": {say: func(_ *serving, sudo *hosttest.Caller) *hosttest.Caller {
			sudo.BeginSession("root\nroot")
			return sudo
		}, said: "ignored a session start message"},
		"another question": {say: func(_ *serving, sudo *hosttest.Caller) *hosttest.Caller {
			sudo.Ask("line", sudoOpen("alice", "postgres"))
			return sudo
		}, said: "unexpected message from a session"},
		"the same, first on a connection": {say: func(s *serving, _ *hosttest.Caller) *hosttest.Caller {
			root := hosttest.NewCaller(s.m.T, 0, 0)
			root.Ask(s.pam, &wire.Begun{User: "postgres"})
			return root
		}, said: "the PAM socket"},
		"the same, on a connection that placed nobody": {say: func(s *serving, _ *hosttest.Caller) *hosttest.Caller {
			erin := hosttest.NewCaller(s.m.T, hosttest.ErinUID, 0)
			erin.Ask(s.pam, sudoAccount("erin"))
			erin.BeginSession("postgres")
			return erin
		}},
	} {
		t.Run(sentence, func(t *testing.T) {
			s, stem := serveWithGrant(t)
			sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
			sudo.Ask(s.pam, sudoAccount("alice"))
			sender := c.say(s, sudo)
			s.wantSessionReports(c.reports, 0)
			if in := strings.Contains(sender.Cgroups(), stem.Unit()); in != (sender == sudo) {
				t.Errorf("in the unit: %v", in)
			}
			if of := s.sessions.ofGrant(stem); len(of) != 1 || of[0].IsPending() != (c.reports == 0) {
				t.Errorf("%+v", of)
			}
			sudo.Kill()
			wait.For(t, "it in the journal", func() bool { return strings.Contains(s.m.Log.String(), c.said) })
			s.wantSessionReports(c.reports, c.reports)
			s.waitNothingLeft(stem)
		})
	}
}

// `sudo -b` begins in a child, which has the connection from its parent and outlives it.
func TestBackgroundSudoSessionLastsUntilLastProcessDisconnects(t *testing.T) {
	s, stem := serveWithGrant(t)
	parent := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	child := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	parent.Ask(s.pam, sudoAccount("alice"))
	cgroup, _ := s.cgroupOf(stem)
	for _, dir := range cgroup.Child("s-1").Dirs { // as a fork is
		if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), fmt.Append(nil, child.Cmd.Process.Pid),
			0); err != nil {
			t.Fatal(err)
		}
	}
	line := duplicateConnection(t, parent)
	parent.Kill()
	s.settle()
	if err := wire.WriteQuestion(line, &wire.Begun{User: "postgres"}); err != nil {
		t.Fatal(err)
	}
	s.wantSessionReports(1, 0)
	if err := line.Close(); err != nil {
		t.Fatal(err)
	}
	s.wantSessionReports(1, 1)
	child.Kill()
	s.waitNothingLeft(stem)
}

// duplicateConnection returns a duplicate of a caller's last connection.
func duplicateConnection(t *testing.T, c *hosttest.Caller) *os.File {
	t.Helper()
	pidfd, err := unix.PidfdOpen(c.Cmd.Process.Pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pidfd)
	for number := range 64 {
		link, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", c.Cmd.Process.Pid, number))
		if err != nil || !strings.HasPrefix(link, "socket:") {
			continue
		}
		fd, err := unix.PidfdGetfd(pidfd, number, 0)
		if err != nil {
			t.Fatal(err)
		}
		f := os.NewFile(uintptr(fd), "line")
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	t.Fatal("the caller has no connection")
	return nil
}

// A session that the account question started ends with its grants, whether or not it ever begins.
func TestSessionThatHasNotOpenedYetEndsWhenAnyOfItsGrantsEnds(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		end func(s *serving, first, other broker.Dossier) error
	}{
		"the window of the first is over": {func(s *serving, _, _ broker.Dossier) error {
			s.m.Clock.Pass(601 * time.Second)
			return nil
		}},
		"the first is revoked": {func(s *serving, first, _ broker.Dossier) error {
			return s.takeEnded(first.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()})
		}},
		"the other is revoked": {func(s *serving, _, other broker.Dossier) error {
			return s.takeEnded(other.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()})
		}},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, nil)
			m := newMachine(t, d)
			m.Enforce()
			first := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
			other := d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
			stem := m.StoreGrant(first)
			m.StoreGrant(other)
			s := m.serve()
			s.settle()
			s.settle()
			sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
			if got := sudo.Ask(s.pam, sudoAccount("alice")); got.Session != stem.Unit()+"/s-1" &&
				got.Session != stem.Unit()+"/s-2" {
				t.Fatalf("%+v\n%s", got, m.Log)
			}
			if err := c.end(s, first, other); err != nil {
				t.Fatal(err)
			}
			s.wake.Set()
			wait.For(t, "the run gone", sudo.IsDead)
			s.wantSessionReports(0, 0)
		})
	}
}

// The next agent ends no session because the one before it died, and knows which sessions had begun.
func TestRestartedAgentAdoptsRunningSessions(t *testing.T) {
	for sentence, begun := range map[string]bool{"it had begun": true, "it had not": false} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, nil)
			m := newMachine(t, d)
			m.Enforce()
			stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
			a := m.startAgent()
			a.reconcile(t.Context())
			a.reconcile(t.Context())
			sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
			cgroup, _ := a.cgroupOf(stem)
			started, err := a.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
				Process: system.Process{PID: sudo.Cmd.Process.Pid}, Service: "sudo", Connected: true}, cgroup)
			if err = errors.Join(err, a.sessions.finishStart(started, 0)); err != nil {
				t.Fatal(err)
			}
			if begun {
				a.sessionBegan(started, &wire.Begun{User: "postgres"})
			}
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
			s := m.serve()
			s.settle()
			if of := s.sessions.ofGrant(stem); len(of) != 1 || of[0].IsPending() == begun || sudo.IsDead() {
				t.Fatalf("dead %v, known %+v\n%s", sudo.IsDead(), of, m.Log)
			}
			sudo.Kill()
			s.waitNothingLeft(stem)
			if begun {
				s.wantSessionReports(1, 1) // its predecessor had only queued the opening
				return
			}
			s.wantSessionReports(0, 0)
		})
	}
}

// An agent that stops closes every connection, and takes none of them for the end of a session.
func TestAgentShutdownDoesNotEndSessions(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	var sudo *hosttest.Caller
	t.Run("until it stops", func(t *testing.T) {
		m.T = t
		s := m.serve()
		s.settle()
		sudo = hosttest.NewCaller(m.Units.T, hosttest.AliceUID, 0)
		sudo.Ask(s.pam, sudoAccount("alice"))
		sudo.BeginSession("postgres")
		s.wantSessionReports(1, 0)
	})
	m.T = t
	if strings.Contains(m.Log.String(), "session closed") {
		t.Error(m.Log)
	}
	s := m.serve()
	s.settle()
	if of := s.sessions.ofGrant(stem); len(of) != 1 || of[0].Account != "postgres" {
		t.Errorf("%+v", of)
	}
	sudo.Kill()
	s.wantSessionReports(1, 1)
	s.waitNothingLeft(stem)
}

// When the account's answer does not cover the session, the module asks again: the agent decides anew, and starts the
// session once more.
func TestSessionIsAuthorisedAgainWhenPAMOpensIt(t *testing.T) {
	t.Parallel()
	s, stem := serveWithGrant(t)
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	sudo.Ask(s.pam, sudoAccount("alice"))
	if got := sudo.Ask(s.pam, sudoOpen("alice", "mallory")); got.Allow {
		t.Errorf("%+v", got)
	}
	if got := sudo.Ask(s.pam, sudoOpen("erin", "postgres")); got.Allow {
		t.Errorf("%+v", got)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow || got.Session != "" {
		t.Errorf("%+v", got)
	}
	s.wantSessionReports(1, 0)
	sudo.Kill()
	s.wantSessionReports(1, 1)
	s.waitNothingLeft(stem)
}

// An answer too short for all accounts names none: then the run starts all the same, and sudo asks open_session too.
func TestSudoStillRunsIfItsTargetAccountsDoNotFitInTheAgentsReply(t *testing.T) {
	deployment := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		for i := range 40 {
			role.Sudo = append(slices.Clone(role.Sudo),
				policy.SudoRule{As: statement.Account(fmt.Sprintf("account-number-%d", i)),
					Commands: []policy.Command{"/usr/bin/id"}})
		}
		doc.Roles["db-admin"] = role
	})
	m := newMachine(t, deployment)
	m.Enforce()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(deployment))
	s := m.serve()
	s.settle()
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow || got.Session != "" || got.RunAs != "" ||
		!strings.Contains(sudo.Cgroups(), stem.Unit()) {
		t.Errorf("%+v in %s\n%s", got, sudo.Cgroups(), m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "account-number-7")); !got.Allow ||
		!strings.Contains(sudo.Cgroups(), stem.Unit()) {
		t.Errorf("%+v in %s", got, sudo.Cgroups())
	}
	sudo.Kill()
	s.waitNothingLeft(stem)
}

func TestProcessWithoutAGrantIsNeverMovedIntoAGrantsSystemdUnit(t *testing.T) {
	for sentence, c := range map[string]struct {
		enforcing bool
		real      int
		user      string
	}{
		"on a host that observes":    {false, hosttest.AliceUID, "alice"},
		"an exempt account":          {true, 61020, "backup"},
		"somebody without any grant": {true, hosttest.ErinUID, "erin"},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, nil)
			m := newMachine(t, d)
			if c.enforcing {
				m.Enforce()
			}
			m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
			s := m.serve()
			s.settle()
			sudo := hosttest.NewCaller(t, c.real, 0)
			if got := sudo.Ask(s.pam, sudoAccount(c.user)); got.Session != "" || got.RunAs != "" ||
				strings.Contains(sudo.Cgroups(), "pim-g-") {
				t.Errorf("%+v in %s", got, sudo.Cgroups())
			}
		})
	}
}
