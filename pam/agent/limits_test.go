package agent

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/wire"
)

func countFiles(t *testing.T, m *machine, dir string) int {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(m.Dir, "host", dir))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

// A hostile broker repeats one frame for ever: the agent writes to disk and journal, and wakes the loop, only once.
func TestRepeatedFramesWriteNothing(t *testing.T) {
	deployment := brokertest.New(t, nil)
	refused := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "mallory")
	unknown := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob").Request.Hash()
	for sentence, c := range map[string]struct {
		frame api.Frame
		file  string
	}{
		"a dossier that opens nothing": {api.Frame{Dossier: &refused},
			filepath.Join(spool.DossierDir, string(refused.Stem())+".json")},
		"the end of a request never seen": {api.Frame{Ended: &api.EndedFrame{Request: unknown,
			How: broker.EndedByRevoke, At: 1}}, filepath.Join(spool.TombstoneDir, unknown.String()+".json")},
		"a beat": {api.Frame{Index: at(7), Beat: brokertest.Now()}, spool.ContactFile},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			a := m.startAgent()
			handle := func() os.FileInfo {
				if err := a.HandleFrame(c.frame, &ledger.Listing{}); err != nil {
					t.Fatal(err)
				}
				info, err := os.Stat(filepath.Join(m.Dir, "host", c.file))
				if err != nil {
					t.Fatal(err)
				}
				return info
			}
			first := handle()
			a.reconcile(t.Context())
			for range 5 {
				if !os.SameFile(first, handle()) {
					t.Fatal("written again")
				}
			}
			if len(a.Wake) != 0 {
				t.Error("the loop was woken again")
			}
			if n := strings.Count(m.Log.String(), "opens nothing"); n > 1 {
				t.Errorf("said %d times", n)
			}
		})
	}
}

// A hostile broker cannot fill memory or disk with dossiers that open nothing. Open grants and all ends stay.
func TestDossiersThatOpenNothingAreBounded(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	live, ended := dbAdminDossier("alice", "db1")(deployment), dbAdminDossier("erin", "db1")(deployment)
	a := m.startAgent()
	a.limits.dossiers = 5
	for _, d := range []broker.Dossier{live, ended} {
		if err := a.TakeDossier(d); err != nil {
			t.Fatal(err)
		}
	}
	a.reconcile(t.Context())
	if err := a.TakeEnded(ended.Request.Hash(), spool.Tombstone{How: "revoke"}); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if err := a.TakeDossier(deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t),
			"mallory")); err != nil {
			t.Fatal(err)
		}
		a.reconcile(t.Context())
	}
	if n := len(a.Ledger.Entries); n != 5 {
		t.Errorf("%d dossiers in memory", n)
	}
	if n := countFiles(t, m, spool.DossierDir); n != 5 {
		t.Errorf("%d dossiers on disk", n)
	}
	m.WantPresent(live.Stem(), true)
	if err := a.TakeDossier(ended); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(ended.Stem(), false)
}

// A dossier may be padded up to the size of one frame, and no further: a larger file would not be read again.
func TestDossierSizeIsBounded(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	d := dbAdminDossier("alice", "db1")(deployment)
	a := m.startAgent()
	for i := range 12 {
		rubbish := d
		for j := range 12 {
			rubbish.Decisions = append(rubbish.Decisions[:len(rubbish.Decisions):len(rubbish.Decisions)],
				statement.Proof{Payload: []byte(fmt.Sprintf("%d %d %s", i, j, strings.Repeat("x", 60<<10))),
					Signatures: [][]byte{{1}}})
		}
		if err := a.TakeDossier(rubbish); err != nil {
			t.Fatal(err)
		}
	}
	info, err := os.Stat(filepath.Join(m.Dir, "host", spool.DossierDir, string(d.Stem())+".json"))
	if err != nil || info.Size() > api.MaxFrame {
		t.Fatalf("%v, %v", info.Size(), err)
	}
}

// Frames that a broker sends without a pause are read at a limited rate; a whole list of live grants is read at once.
func TestFramesAreReadAtALimitedRate(t *testing.T) {
	clock := &hosttest.FakeClock{}
	var waited time.Duration
	c := clock.Clock()
	c.After = func(d time.Duration) <-chan time.Time {
		waited += d
		clock.Pass(d)
		done := make(chan time.Time, 1)
		done <- time.Time{}
		return done
	}
	p := ledger.NewFrameLimiter(c)
	for range ledger.FrameBurst {
		p.Wait(t.Context())
	}
	if waited != 0 {
		t.Errorf("waited %v in a burst", waited)
	}
	for range 10 * ledger.FramesPerSecond {
		p.Wait(t.Context())
	}
	if waited < 8*time.Second {
		t.Errorf("ten seconds' frames in %v", waited)
	}
}

// A hostile broker named a log index beyond all others. After a policy removed it, the host accepts the indexes of
// other brokers.
func TestRemovedBrokersIndexIsForgotten(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	d := dbAdminDossier("alice", "db1")(deployment)
	m.StoreDossier(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	if err := a.HandleFrame(api.Frame{Index: at(1 << 62), Beat: a.Clock.Now()}, &ledger.Listing{}); err != nil {
		t.Fatal(err)
	}
	without := nextRevision(deployment, replaceBroker)
	if err := a.TakePolicy(without.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	if err := a.HandleFrame(api.Frame{Index: at(9), Beat: a.Clock.Now()}, &ledger.Listing{Whole: true}); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(d.Stem(), false)
}

// replaceBroker replaces the only broker with another.
func replaceBroker(doc *policy.Document) {
	_, identity, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		panic(err)
	}
	key, err := spool.PublicKey(identity)
	if err != nil {
		panic(err)
	}
	doc.Brokers = map[statement.BrokerName]policy.Broker{"b2": {Address: "b2:7443", Identity: key,
		CA: doc.Brokers["b1"].CA, Log: doc.Brokers["b1"].Log}}
}

// A question takes its place among those answered at a time no longer than its caller waits, however many grants are
// being opened. Otherwise a few logins to an account with many such grants would delay everybody's sudo.
func TestQuestionIsAnsweredInTime(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	for range 6 {
		m.StoreDossier(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	}
	m.Units.OpenError = errors.New("PID 1 is busy")
	s := m.serve()
	s.Agent.reconciled.L.Lock()
	for s.rounds == 0 {
		s.Agent.reconciled.Wait()
	}
	s.Agent.reconciled.L.Unlock()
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
	hosttest.WaitFor(t, "the shortage noticed", func() bool { return strings.Contains(m.Log.String(), "too many open files") })
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	<-got
	if got := asker.Ask(s.pam, sudoAccount("alice")); got.Text == "" {
		t.Errorf("afterwards: %+v", got)
	}
}

// stuckUnits has a unit with a process that no kill ends (it waits in the kernel for a file system of the holder's
// own): closing the unit takes the whole timeout and fails.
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
func TestFailedEndIsRetriedWithLongerPauses(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	stem := m.StoreDossier(dbAdminDossier("alice", "db1")(deployment))
	a := m.startAgent()
	units := &stuckUnits{CgroupUnits: m.Units, stuck: stem}
	a.Units = units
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
func TestSessionConnectionsAreBounded(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreDossier(dbAdminDossier("alice", "db1")(d))
	a := m.startAgent()
	a.limits.connections = 2
	s := m.serveAgent(a)
	s.settle()
	first, second, third := hosttest.NewCaller(t, hosttest.AliceUID, 0), hosttest.NewCaller(t, hosttest.AliceUID, 0), hosttest.NewCaller(t, hosttest.AliceUID, 0)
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
	hosttest.WaitFor(t, "room again", func() bool { return s.sessions.Connections() < 2 })
	if got := third.Ask(s.pam, sudoAccount("alice")); got.Session == "" {
		t.Errorf("%+v", got)
	}
}
