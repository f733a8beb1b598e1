//go:build root

package agent

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

func TestQueryAbandonedByCallerIsLoggedAsAnsweredTooLate(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.Enforce()
	a := m.startAgent()
	path := filepath.Join(t.TempDir(), "s")
	socket, err := Listen(path, -1, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("unix", path) // while the agent is stalled
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(wire.WriteQuestion(conn, &wire.Account{Service: "sshd", User: "postgres"}), conn.Close()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- a.serveSocket(ctx, socket, a.mayAskPAM) }()
	wait.For(t, "a line about it", func() bool { return strings.Contains(m.Log.String(), "socket="+path) })
	stop()
	if err, log := <-served, m.Log.String(); err != nil || !strings.Contains(log, "ended before pim-hostd answered") ||
		strings.Contains(log, "malformed") || strings.Contains(log, "msg=refused") {
		t.Errorf("%v\n%s", err, log)
	}
}

func TestAgentAnswersCallerThatIsSlowToSendItsQuery(t *testing.T) {
	t.Parallel()
	s := newMachine(t, brokertest.New(t, nil)).serve()
	conn, err := net.Dial("unix", s.pam)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	time.Sleep(2 * exchangeTime)
	err = wire.WriteQuestion(conn, &wire.Account{Service: "sshd", User: "postgres"})
	if got, unread := wire.ReadAnswer(conn); !got.Allow {
		t.Errorf("%+v, %v, %v", got, err, unread)
	}
}

// useVisudo replaces the machine's visudo with a script that runs the shell command first, and then the real visudo.
func (m *machine) useVisudo(first string) {
	m.visudo = filepath.Join(m.T.TempDir(), "visudo")
	if err := os.WriteFile(m.visudo, []byte("#!/bin/sh\n"+first+"\nexec /usr/sbin/visudo \"$@\"\n"), 0o755); err != nil {
		m.T.Fatal(err)
	}
}

func TestSudoRulesAreWrittenWhenVisudoIsSlow(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.useVisudo("[ ! -e $0.slow ] || sleep 2.5")
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	if err := os.WriteFile(m.visudo+".slow", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
}

func TestARevocationInterruptsAToolThatHangs(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	a, stem, _ := m.startWithGrant(d)
	g, _ := a.ledger.Lookup(stem)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := a.yieldingToEnds(ctx, func(ctx context.Context) error {
		if err := a.takeEnded(g.Request, storage.Tombstone{How: storage.EndedByRevoke, At: a.clock.Now()}); err != nil {
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestGrantActivatesWhileNameServiceHangs(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	hung, recovered := context.WithTimeout(t.Context(), 30*time.Second)
	defer recovered()
	a.shortages.NameServiceHangs = func() bool { return hung.Err() == nil }
	a.config.Lookup = func(account statement.Account) (uint32, error) {
		<-hung.Done()
		return hosttest.LookupUID(account)
	}
	a.reconcile(t.Context())
	if r := a.decideLoginNow("postgres"); !r.allow || !hasCondition(a, "name_service_hangs") {
		t.Errorf("%v; %+v", r.why, a.OwnFindings())
	}
	recovered()
	wait.For(t, "the grant found by its uid", func() bool {
		return slices.Contains(a.openGrants.forSudo("alias", hosttest.AliceUID), stem)
	})
}

func TestARefusedSudoWaitsForAHungNameServiceOnlyOnce(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	for range 3 {
		m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	}
	a := m.startAgent()
	asked := 0
	a.config.Lookup = func(statement.Account) (uint32, error) { asked++; return 0, system.ErrNameServiceHangs }
	if live, _ := a.sudoGrantsNow(hosttest.ErinUID, "erin"); len(live) > 0 || asked != 1 {
		t.Errorf("%d grants, after %d lookups", len(live), asked)
	}
}

func TestAHostIsNotReadyUntilARevisionIsApplied(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	a := m.startAgent()
	var failure error
	a.config.ApplyPolicy = func(context.Context) error { return failure }
	want := func(when string, checking bool, ids ...finding.ID) {
		t.Helper()
		state := a.monitor().State()
		var got []finding.ID
		for _, f := range state.Findings {
			if strings.HasPrefix(f.ID, "policy_") {
				got = append(got, finding.ID(f.ID))
			}
			if f.ID == string(finding.PolicyPending) && (!f.RefusesRole("new") || f.RefusesRole("db-admin")) {
				t.Errorf("%s: %+v", when, f)
			}
		}
		if state.Checking != checking || !slices.Equal(got, ids) {
			t.Errorf("%s: %+v", when, state)
		}
	}
	_ = a.applyPolicy(t.Context())
	want("at first", false)
	next := hosttest.NextRevision(d, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Accounts = []statement.Account{"deploy"}
		doc.Roles["new"] = role
	})
	if err := a.takePolicy(next.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	want("after the revision", true, finding.PolicyPending)
	failure = errors.New("/etc is read-only")
	_ = a.applyPolicy(t.Context())
	want("after a failure", true, finding.PolicyPending, finding.PolicyNotApplied)
	failure = nil
	_ = a.applyPolicy(t.Context())
	want("in the end", false)
	if _, err := os.Stat(filepath.Join(a.config.RunDir, loginsDir, "deploy")); err != nil {
		t.Error(err)
	}
}
