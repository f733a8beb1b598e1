//go:build root

package agent

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// A question takes its place among those answered at a time no longer than its caller waits, however many grants are
// being opened. Otherwise a few logins to an account with many such grants would delay everybody's sudo.
func TestPAMQueryIsAnsweredInTimeWhileManyGrantsActivate(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	for range 6 {
		m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	}
	m.Units.OpenError = errors.New("PID 1 is busy")
	s := m.serve()
	s.rounds.mu.Lock()
	for s.rounds.count == 0 {
		s.rounds.done.Wait()
	}
	s.rounds.mu.Unlock()
	if got := hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "sshd", User: "postgres"}); got.Allow {
		t.Error("allowed")
	}
}

// An agent without a free file descriptor for another connection goes on once it has one again.
func TestListenerSurvivesLackOfDescriptors(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.Enforce()
	s := m.serve()
	asker := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := asker.Ask(s.pam, sudoAccount("alice")); got.Text == "" {
		t.Fatalf("%+v", got)
	}
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	got := make(chan wire.Answer)
	go func() { got <- asker.Ask(s.pam, sudoAccount("alice")) }()
	wait.For(t, "the shortage noticed", func() bool { return strings.Contains(m.Log.String(), "too many open files") })
	isReported := hasCondition(s.testAgent, "files_exhausted")
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	<-got
	if !isReported || hasCondition(s.testAgent, "files_exhausted") {
		t.Errorf("reported meanwhile: %v; afterwards: %+v", isReported, s.OwnFindings())
	}
	if got := asker.Ask(s.pam, sudoAccount("alice")); got.Text == "" {
		t.Errorf("afterwards: %+v", got)
	}
}

// stuckUnits simulates a unit with a process that cannot be killed, such as one that is blocked on a file system that
// the holder controls. Closing that unit takes the whole timeout and then fails.
type stuckUnits struct {
	*hosttest.CgroupUnits
	stuck broker.Stem
	tries int
}

func (u *stuckUnits) Close(ctx context.Context, stem broker.Stem) error {
	if stem != u.stuck {
		return u.CgroupUnits.Close(ctx, stem)
	}
	u.tries++
	return errors.New("1 process did not die")
}

// A failed end is tried again after ever longer pauses: five seconds for it in each round would delay every other end
// by five seconds.
func TestFailedGrantTeardownIsRetriedWithBackoff(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(deployment))
	a := m.startAgent()
	units := &stuckUnits{CgroupUnits: m.Units, stuck: stem}
	a.config.Units = units
	a.reconcile(t.Context())
	m.Clock.Pass(601 * time.Second)
	for range 10 {
		a.reconcile(t.Context())
	}
	if units.tries != 1 {
		t.Errorf("tried %d times at once", units.tries)
	}
	for range 60 {
		m.Clock.Pass(time.Second)
		a.reconcile(t.Context())
	}
	if units.tries < 4 || units.tries > 8 {
		t.Errorf("tried %d times within a minute", units.tries)
	}
	units.stuck = ""
	m.Clock.Pass(longPause)
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}

// The agent keeps a limited number of session connections; beyond them sudo asks open_session.
func TestAgentKeepsOnlyALimitedNumberOfSudoConnectionsOpen(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.maxConnections = 2
	s := m.serveAgent(a)
	s.settle()
	first := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	second := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	third := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	for _, sudo := range []*hosttest.Caller{first, second} {
		if got := sudo.Ask(s.pam, sudoAccount("alice")); got.Session == "" {
			t.Fatalf("%+v", got)
		}
	}
	if got := third.Ask(s.pam, sudoAccount("alice")); !got.Allow || got.Session != "" ||
		!strings.Contains(third.Cgroups(), stem.Unit()) {
		t.Errorf("%+v in %s", got, third.Cgroups())
	}
	if got := third.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow ||
		!strings.Contains(third.Cgroups(), stem.Unit()) {
		t.Errorf("%+v in %s", got, third.Cgroups())
	}
	first.Kill()
	wait.For(t, "room again", func() bool { return s.sessions.connectionCount() < 2 })
	if got := third.Ask(s.pam, sudoAccount("alice")); got.Session == "" {
		t.Errorf("%+v", got)
	}
}
