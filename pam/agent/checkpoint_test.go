package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/spool"
)

// testRecord is a broker's record, honest or not: tiles and a checkpoint. A host does not look at what the entries say.
type testRecord struct {
	files fstest.MapFS
	head  statement.LogHead
}

// newTestRecord returns a record of size entries, of which one may be changed.
func newTestRecord(t testing.TB, size, changed int) testRecord {
	t.Helper()
	entries := make([][]byte, size)
	for i := range entries {
		entries[i] = fmt.Appendf(nil, "event %d", i)
	}
	if changed < size {
		entries[changed] = []byte("not what happened")
	}
	r := testRecord{files: fstest.MapFS{}}
	head, files, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(r.files), entries)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		r.files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	r.head = head
	return r
}

func (r testRecord) source() audit.Source { return tiles.FromFS(r.files) }

// signed returns the record's checkpoint, signed with this key.
func (r testRecord) signed(t testing.TB, d *brokertest.Deployment, key ssh.Signer) string {
	t.Helper()
	text, err := audit.Sign(audit.Checkpoint{Deployment: d.Chain.Deployment(), LogHead: r.head}, key)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const unchanged = 1 << 20 // no entry is changed

// newDeploymentWithTwoBrokers also returns the second broker's log key.
func newDeploymentWithTwoBrokers(t testing.TB) (*brokertest.Deployment, ssh.Signer) {
	second := brokertest.Key(t)
	public := func() statement.Key { return signtest.Public(brokertest.Key(t)) }
	return brokertest.New(t, func(doc *policy.Document) {
		doc.Brokers["b2"] = policy.Broker{Address: "b2:7443", Identity: public(), CA: public(),
			Log: signtest.Public(second)}
	}), second
}

// The host has seen 300 events of b1, and gets another checkpoint.
func TestBrokersRecordIsComparedWithTheKnownCheckpoint(t *testing.T) {
	t.Parallel()
	deployment, second := newDeploymentWithTwoBrokers(t)
	other := brokertest.New(t, nil)
	for sentence, c := range map[string]struct {
		text  func() string
		from  testRecord
		fresh bool
		kept  uint64
		loud  error // nil: the journal is told, nobody else
	}{
		"the same again": {func() string {
			return newTestRecord(t, 300, unchanged).signed(t, deployment, deployment.LogKey)
		}, testRecord{}, true, 300, nil},
		"a longer one, proved": {func() string {
			return newTestRecord(t, 700, unchanged).signed(t, deployment, deployment.LogKey)
		}, newTestRecord(t, 700, unchanged), true, 700, nil},
		"a longer one of another broker": {func() string {
			return newTestRecord(t, 301, unchanged).signed(t, deployment, second)
		},
			newTestRecord(t, 301, unchanged), true, 301, nil},
		"a longer one with fewer tiles": {func() string {
			return newTestRecord(t, 700, unchanged).signed(t, deployment, deployment.LogKey)
		}, newTestRecord(t, 40, unchanged), false, 300, nil},
		"a shorter one of the same broker": {func() string {
			return newTestRecord(t, 299, unchanged).signed(t, deployment, deployment.LogKey)
		}, newTestRecord(t, 299, unchanged), false, 300, audit.ErrShrunk},
		"a shorter one of another broker": {func() string {
			return newTestRecord(t, 299, unchanged).signed(t, deployment, second)
		},
			newTestRecord(t, 299, unchanged), false, 300, nil},
		"another one of the same length": {func() string {
			return newTestRecord(t, 300, 299).signed(t, deployment, deployment.LogKey)
		},
			newTestRecord(t, 300, 299), false, 300, audit.ErrForked},
		"the same length of another broker": {func() string {
			return newTestRecord(t, 300, 7).signed(t, deployment, second)
		},
			newTestRecord(t, 300, 7), false, 300, audit.ErrForked},
		"a longer one with another past": {func() string {
			return newTestRecord(t, 700, 12).signed(t, deployment, deployment.LogKey)
		},
			newTestRecord(t, 700, 12), false, 300, audit.ErrForked},
		"a longer one with honest tiles": {func() string {
			return newTestRecord(t, 700, 12).signed(t, deployment, deployment.LogKey)
		},
			newTestRecord(t, 700, unchanged), false, 300, audit.ErrForged},
		"none any more": {func() string { return "" }, testRecord{}, false, 300, nil},
		"one that nobody signed": {func() string {
			return newTestRecord(t, 700, unchanged).signed(t, deployment, brokertest.Key(t))
		}, newTestRecord(t, 700, unchanged), false, 300, nil},
		"one of another deployment": {func() string {
			return newTestRecord(t, 700, unchanged).signed(t, other, deployment.LogKey)
		}, newTestRecord(t, 700, unchanged), false, 300, nil},
		"one signed with the broker's identity": {func() string {
			return newTestRecord(t, 700, unchanged).signed(t, deployment, brokerIdentity(t, deployment))
		}, newTestRecord(t, 700, unchanged), false, 300, nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			a := m.startAgent()
			first := newTestRecord(t, 300, unchanged)
			if err := a.TakeCheckpoint(first.signed(t, deployment, deployment.LogKey), first.source()); err != nil {
				t.Fatal(err)
			}
			err := a.TakeCheckpoint(c.text(), c.from.source())
			if (err == nil) != c.fresh || a.LogHead().Size != c.kept {
				t.Errorf("%v, kept %d; want fresh %v, kept %d\n%s", err, a.LogHead().Size, c.fresh, c.kept, m.Log)
			}
			if c.loud == nil {
				if len(m.reportsOf(a)) != 0 {
					t.Error("an accusation was reported")
				}
				return
			}
			if !errors.Is(err, c.loud) || !strings.Contains(m.Log.String(), "A BROKER'S RECORD CONTRADICTS") ||
				len(m.reportsOf(a)) != 1 {
				t.Fatalf("%v, %d reports\n%s", err, len(m.reportsOf(a)), m.Log)
			}
			if report := m.reportsOf(a)[0]; report.What != statement.LogRefused ||
				!strings.Contains(report.Why, "broker b") {
				t.Errorf("reported %+v", report)
			}
			if _, err := os.Stat(filepath.Join(a.Spool.Path(spool.AsideDir), "checkpoint-b1")); err != nil &&
				!strings.Contains(sentence, "another broker") {
				t.Errorf("evidence: %v", err)
			}
		})
	}
}

func brokerIdentity(t testing.TB, d *brokertest.Deployment) ssh.Signer {
	t.Helper()
	signer, err := ssh.NewSignerFromSigner(d.BrokerKey)
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

// A record that contradicts the known checkpoint is not reported before the stream is read: after a restore, which only
// the stream shows, another and shorter record is right.
func TestProveAheadReportsNothing(t *testing.T) {
	t.Parallel()
	deployment, second := newDeploymentWithTwoBrokers(t)
	for sentence, c := range map[string]struct {
		shown  testRecord
		signer ssh.Signer
		kept   uint64
	}{
		"the same again":                 {newTestRecord(t, 300, unchanged), deployment.LogKey, 300},
		"a longer one":                   {newTestRecord(t, 700, unchanged), deployment.LogKey, 700},
		"a longer one of another broker": {newTestRecord(t, 700, unchanged), second, 700},
		"a shorter one":                  {newTestRecord(t, 299, unchanged), deployment.LogKey, 300},
		"another one of the same length": {newTestRecord(t, 300, 299), deployment.LogKey, 300},
		"a longer one with another past": {newTestRecord(t, 700, 12), deployment.LogKey, 300},
		"one that nobody signed":         {newTestRecord(t, 700, unchanged), brokertest.Key(t), 300},
		"none":                           {testRecord{files: fstest.MapFS{}}, nil, 300},
		"a longer one with a missing tile": {testRecord{files: fstest.MapFS{},
			head: newTestRecord(t, 700, unchanged).head}, deployment.LogKey,
			300},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			a := m.startAgent()
			a.ProveNewRecord(func(string) ([]byte, error) {
				t.Error("a host that has seen no record asks for one")
				return nil, os.ErrNotExist
			})
			first := newTestRecord(t, 300, unchanged)
			if err := a.TakeCheckpoint(first.signed(t, deployment, deployment.LogKey), first.source()); err != nil {
				t.Fatal(err)
			}
			if c.signer != nil {
				c.shown.files[audit.PathCheckpoint] = &fstest.MapFile{Data: []byte(c.shown.signed(t, deployment,
					c.signer))}
			}
			before := m.Log.String()
			a.ProveNewRecord(c.shown.source())
			if a.LogHead().Size != c.kept || m.Log.String() != before || len(m.reportsOf(a)) != 0 {
				t.Errorf("kept %d, want %d; %d reports\n%s", a.LogHead().Size, c.kept, len(m.reportsOf(a)), m.Log)
			}
			if c.kept == 300 {
				return
			}
			nothing := func(string) ([]byte, error) { return nil, os.ErrNotExist }
			for _, size := range []int{700, 701} { // the beat that follows, and one on what came meanwhile
				if err := a.TakeCheckpoint(newTestRecord(t, size, unchanged).signed(t, deployment, deployment.LogKey),
					nothing); err != nil {
					t.Errorf("a beat with %d events: %v", size, err)
				}
			}
		})
	}
}

// A checkpoint is on disk before it counts. A torn one is set aside.
func TestCheckpointSurvivesARestart(t *testing.T) {
	d, _ := newDeploymentWithTwoBrokers(t)
	m := newMachine(t, d)
	a := m.startAgent()
	r := newTestRecord(t, 300, unchanged)
	if err := a.TakeCheckpoint(r.signed(t, d, d.LogKey), r.source()); err != nil {
		t.Fatal(err)
	}
	_ = a.Close()
	a = m.startAgent()
	if a.LogHead() != r.head {
		t.Errorf("after a restart: %+v", a.LogHead())
	}
	if err := a.TakeCheckpoint(newTestRecord(t, 300, 5).signed(t, d, d.LogKey), nil); !errors.Is(err, audit.ErrForked) {
		t.Errorf("a fork after a restart: %v", err)
	}
	_ = a.Close()
	whole, err := os.ReadFile(m.Spool().Path(spool.CheckpointFile))
	if err != nil {
		t.Fatal(err)
	}
	writeSpoolFile(t, m.Spool(), whole[:100], spool.CheckpointFile)
	a = m.startAgent()
	if a.LogHead().Size != 0 || !strings.Contains(m.Log.String(), "set aside") {
		t.Errorf("torn: %+v\n%s", a.LogHead(), m.Log)
	}
}

// Ten thousand hosts must not fetch tiles at every beat.
func TestALongerRecordIsProvedOnceAMinute(t *testing.T) {
	deployment, _ := newDeploymentWithTwoBrokers(t)
	m := newMachine(t, deployment)
	a := m.startAgent()
	asked := 0
	show := func(r testRecord) error {
		return a.TakeCheckpoint(r.signed(t, deployment, deployment.LogKey), func(path string) ([]byte, error) {
			asked++
			return r.source()(path)
		})
	}
	for i, size := range []int{10, 20, 30, 40} {
		if err := show(newTestRecord(t, size, unchanged)); err != nil || i >= 2 && asked > 4 {
			t.Fatalf("%d: %v after %d questions", size, err, asked)
		}
	}
	if a.LogHead().Size != 20 {
		t.Errorf("kept %d", a.LogHead().Size)
	}
	m.Clock.Pass(time.Minute)
	if err := show(newTestRecord(t, 50, 15)); !errors.Is(err, audit.ErrForked) {
		t.Errorf("a fork a minute later: %v", err)
	}
	if err := show(newTestRecord(t, 50, unchanged)); err != nil || a.LogHead().Size != 50 {
		t.Errorf("the honest one: %v, kept %d", err, a.LogHead().Size)
	}
}

// b2 forked its log, and the host saw that log first. Then the stewards remove b2 from the policy.
func TestRemovedBrokersCheckpointIsForgotten(t *testing.T) {
	d, second := newDeploymentWithTwoBrokers(t)
	m := newMachine(t, d)
	a := m.startAgent()
	forked, honest := newTestRecord(t, 300, 5), newTestRecord(t, 300, unchanged)
	if err := a.TakeCheckpoint(forked.signed(t, d, second), forked.source()); err != nil {
		t.Fatal(err)
	}
	if err := a.TakeCheckpoint(honest.signed(t, d, d.LogKey), honest.source()); !errors.Is(err, audit.ErrForked) {
		t.Fatalf("the fork was not noticed: %v", err)
	}
	chain := nextRevision(d, func(doc *policy.Document) { delete(doc.Brokers, "b2") })
	if err := a.TakePolicy(chain.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	if err := a.TakeCheckpoint(honest.signed(t, d, d.LogKey), honest.source()); err != nil ||
		a.LogHead() != honest.head {
		t.Errorf("%v, kept %+v\n%s", err, a.LogHead(), m.Log)
	}
}

// The agent follows a broker over TLS. A beat with a forked record does not count as contact, and the agent's reports
// carry the checkpoint that it knows.
func TestForkedBrokersBeatIsNoContact(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := newScriptedBroker(t, deployment, deployment.BrokerKey)
	b.record = newTestRecord(t, 700, 12)
	s := m.serveWithBroker(b)
	d := strictDossier(deployment)
	honest := newTestRecord(t, 300, unchanged)
	beat := func(text string) {
		b.sendFrame(api.Frame{Index: at(7), Beat: statement.TimeOf(m.Clock.Wall()), Checkpoint: text})
	}
	b.sendFrame(api.Frame{Dossier: &d})
	beat(honest.signed(t, deployment, deployment.LogKey))
	hosttest.WaitFor(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	hosttest.WaitFor(t, "a start", func() bool { return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow })
	m.Clock.Pass(16 * time.Second)
	beat(b.record.signed(t, deployment, deployment.LogKey))
	hosttest.WaitFor(t, "the fork told", func() bool {
		return strings.Contains(m.Log.String(), "A BROKER'S RECORD CONTRADICTS")
	})
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "last heard") {
		t.Errorf("under a forked broker's beat: %+v", got)
	}
	hosttest.WaitFor(t, "the fork reported", func() bool {
		return slices.ContainsFunc(b.reports(), func(r statement.Report) bool {
			return r.What == statement.LogRefused && r.Log == honest.head && strings.Contains(r.Why, "broker b1")
		})
	})
	beat(honest.signed(t, deployment, deployment.LogKey))
	hosttest.WaitFor(t, "a start under an honest beat", func() bool {
		return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow
	})
}

// A hostile broker sends frames as fast as the host takes them, each with another false claim.
func TestThreatFalseFramesAreLoggedAtALimitedRate(t *testing.T) {
	deployment := brokertest.New(t, nil)
	first := newTestRecord(t, 300, unchanged)
	for sentence, c := range map[string]struct {
		frame func(i int, now statement.Time) api.Frame
		said  string
		again time.Duration
	}{
		"records that contradict what was seen": {func(i int, now statement.Time) api.Frame {
			return api.Frame{Beat: now, Checkpoint: newTestRecord(t, 299-i, unchanged).signed(t, deployment,
				deployment.LogKey)}
		}, "A BROKER'S RECORD CONTRADICTS", clock.LogPause},
		"longer records without their tiles": {func(i int, now statement.Time) api.Frame {
			return api.Frame{Beat: now, Checkpoint: newTestRecord(t, 700+i, unchanged).signed(t, deployment,
				deployment.LogKey)}
		}, "is not proved", clock.LogPause},
		"clocks far from ours": {func(i int, now statement.Time) api.Frame {
			return api.Frame{Beat: now.Add(statement.Seconds(1000 + i)),
				Checkpoint: first.signed(t, deployment, deployment.LogKey)}
		}, "differ too much", shortPause},
		"revisions that do not follow": {func(i int, now statement.Time) api.Frame {
			p := deployment.Ask("alice", "root", "db1", statement.Seconds(60+i), deployment.Keys["alice"], nil)
			return api.Frame{Policy: &p}
		}, "policy revision refused", clock.LogPause},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			a := m.startAgent()
			if err := a.TakeCheckpoint(first.signed(t, deployment, deployment.LogKey), first.source()); err != nil {
				t.Fatal(err)
			}
			evidence, written, start := a.Spool.Path(spool.AsideDir, spool.CheckpointFile+"-b1"), 0, a.Clock.Boot()
			show := func(i int) {
				if err := a.HandleFrame(c.frame(i, a.Clock.Now()),
					&ledger.Listing{Record: newTestRecord(t, 40, unchanged).source()}); err != nil {
					t.Fatal(err)
				}
				if os.Remove(evidence) == nil {
					written++
				}
			}
			for i := range 20 {
				show(i)
			}
			logged, most := strings.Count(m.Log.String(), c.said), 1+int((a.Clock.Boot()-start)/c.again)
			if logged < 1 || logged > most || written > most {
				t.Errorf("20 frames: said %d times, evidence written %d times; want %d\n%s", logged, written, most,
					m.Log)
			}
			m.Clock.Pass(c.again)
			show(20)
			if strings.Count(m.Log.String(), c.said) != logged+1 {
				t.Errorf("after a while it is not said again\n%s", m.Log)
			}
		})
	}
}
