//go:build root

package ledger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// newDeploymentWithTwoBrokers returns a deployment with the brokers b1 and b2, and b2's log key.
func newDeploymentWithTwoBrokers(t testing.TB) (*brokertest.Deployment, ssh.Signer) {
	second := brokertest.Key(t)
	public := func() statement.Key { return signtest.Public(brokertest.Key(t)) }
	return brokertest.New(t, func(doc *policy.Document) {
		doc.Brokers["b2"] = policy.Broker{Address: "b2:7443", Identity: public(), CA: public(),
			Log: signtest.Public(second)}
	}), second
}

// The host has seen 300 events of b1, and gets another checkpoint.
func TestHostChecksBrokersAuditLogAgainstSavedCheckpoint(t *testing.T) {
	t.Parallel()
	deployment, second := newDeploymentWithTwoBrokers(t)
	other := brokertest.New(t, nil)
	for sentence, c := range map[string]struct {
		text  func() string
		from  hosttest.AuditLog
		fresh bool
		kept  uint64
		loud  error // nil: the journal is told, nobody else
	}{
		"the same again": {func() string {
			return hosttest.NewAuditLog(t, 300, hosttest.Unchanged).Signed(t, deployment, deployment.LogKey)
		}, hosttest.AuditLog{}, true, 300, nil},
		"a longer one, proved": {func() string {
			return hosttest.NewAuditLog(t, 700, hosttest.Unchanged).Signed(t, deployment, deployment.LogKey)
		}, hosttest.NewAuditLog(t, 700, hosttest.Unchanged), true, 700, nil},
		"a longer one of another broker": {func() string {
			return hosttest.NewAuditLog(t, 301, hosttest.Unchanged).Signed(t, deployment, second)
		},
			hosttest.NewAuditLog(t, 301, hosttest.Unchanged), true, 301, nil},
		"a longer one with fewer tiles": {func() string {
			return hosttest.NewAuditLog(t, 700, hosttest.Unchanged).Signed(t, deployment, deployment.LogKey)
		}, hosttest.NewAuditLog(t, 40, hosttest.Unchanged), false, 300, nil},
		"a shorter one of the same broker": {func() string {
			return hosttest.NewAuditLog(t, 299, hosttest.Unchanged).Signed(t, deployment, deployment.LogKey)
		}, hosttest.NewAuditLog(t, 299, hosttest.Unchanged), false, 300, logtree.ErrShrunk},
		"a shorter one of another broker": {func() string {
			return hosttest.NewAuditLog(t, 299, hosttest.Unchanged).Signed(t, deployment, second)
		},
			hosttest.NewAuditLog(t, 299, hosttest.Unchanged), false, 300, nil},
		"another one of the same length": {func() string {
			return hosttest.NewAuditLog(t, 300, 299).Signed(t, deployment, deployment.LogKey)
		},
			hosttest.NewAuditLog(t, 300, 299), false, 300, logtree.ErrForked},
		"the same length of another broker": {func() string {
			return hosttest.NewAuditLog(t, 300, 7).Signed(t, deployment, second)
		},
			hosttest.NewAuditLog(t, 300, 7), false, 300, logtree.ErrForked},
		"a longer one with another past": {func() string {
			return hosttest.NewAuditLog(t, 700, 12).Signed(t, deployment, deployment.LogKey)
		},
			hosttest.NewAuditLog(t, 700, 12), false, 300, logtree.ErrForked},
		"a longer one with honest tiles": {func() string {
			return hosttest.NewAuditLog(t, 700, 12).Signed(t, deployment, deployment.LogKey)
		},
			hosttest.NewAuditLog(t, 700, hosttest.Unchanged), false, 300, logtree.ErrForged},
		"none any more": {func() string { return "" }, hosttest.AuditLog{}, false, 300, nil},
		"one that nobody signed": {func() string {
			return hosttest.NewAuditLog(t, 700, hosttest.Unchanged).Signed(t, deployment, brokertest.Key(t))
		}, hosttest.NewAuditLog(t, 700, hosttest.Unchanged), false, 300, nil},
		"one of another deployment": {func() string {
			return hosttest.NewAuditLog(t, 700, hosttest.Unchanged).Signed(t, other, deployment.LogKey)
		}, hosttest.NewAuditLog(t, 700, hosttest.Unchanged), false, 300, nil},
		"one signed with the broker's identity": {func() string {
			return hosttest.NewAuditLog(t, 700, hosttest.Unchanged).Signed(t, deployment, brokerIdentity(t, deployment))
		}, hosttest.NewAuditLog(t, 700, hosttest.Unchanged), false, 300, nil},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, deployment)
			a := openLedger(m)
			first := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
			if err := a.takeCheckpoint(first.Signed(t, deployment, deployment.LogKey), first.Source()); err != nil {
				t.Fatal(err)
			}
			err := a.takeCheckpoint(c.text(), c.from.Source())
			if (err == nil) != c.fresh || a.logHead().Size != c.kept {
				t.Errorf("%v, kept %d; want fresh %v, kept %d\n%s", err, a.logHead().Size, c.fresh, c.kept, m.Log)
			}
			if c.loud == nil {
				if len(a.reported()) != 0 {
					t.Error("an accusation was reported")
				}
				return
			}
			if !errors.Is(err, c.loud) || !strings.Contains(m.Log.String(), "A BROKER'S AUDIT LOG CONTRADICTS") ||
				len(a.reported()) != 1 {
				t.Fatalf("%v, %d reports\n%s", err, len(a.reported()), m.Log)
			}
			if report := a.reported()[0]; report.What != statement.LogRefused ||
				!strings.Contains(report.Why, "broker b") {
				t.Errorf("reported %+v", report)
			}
			if _, err := os.Stat(filepath.Join(a.agentDir.Path(storage.AsideDir), "checkpoint-b1")); err != nil &&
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
func TestAuditLogMismatchIsNotReportedWhileARestoreMightExplainIt(t *testing.T) {
	t.Parallel()
	deployment, second := newDeploymentWithTwoBrokers(t)
	for sentence, c := range map[string]struct {
		shown  hosttest.AuditLog
		signer ssh.Signer
		kept   uint64
	}{
		"the same again":                 {hosttest.NewAuditLog(t, 300, hosttest.Unchanged), deployment.LogKey, 300},
		"a longer one":                   {hosttest.NewAuditLog(t, 700, hosttest.Unchanged), deployment.LogKey, 700},
		"a longer one of another broker": {hosttest.NewAuditLog(t, 700, hosttest.Unchanged), second, 700},
		"a shorter one":                  {hosttest.NewAuditLog(t, 299, hosttest.Unchanged), deployment.LogKey, 300},
		"another one of the same length": {hosttest.NewAuditLog(t, 300, 299), deployment.LogKey, 300},
		"a longer one with another past": {hosttest.NewAuditLog(t, 700, 12), deployment.LogKey, 300},
		"one that nobody signed":         {hosttest.NewAuditLog(t, 700, hosttest.Unchanged), brokertest.Key(t), 300},
		"none":                           {hosttest.AuditLog{Files: fstest.MapFS{}}, nil, 300},
		"a longer one with a missing tile": {hosttest.AuditLog{Files: fstest.MapFS{},
			Head: hosttest.NewAuditLog(t, 700, hosttest.Unchanged).Head}, deployment.LogKey,
			300},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, deployment)
			a := openLedger(m)
			a.ProveNewAuditLog(func(string) ([]byte, error) {
				t.Error("a host that has seen no record asks for one")
				return nil, os.ErrNotExist
			})
			first := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
			if err := a.takeCheckpoint(first.Signed(t, deployment, deployment.LogKey), first.Source()); err != nil {
				t.Fatal(err)
			}
			if c.signer != nil {
				c.shown.Files[logtree.PathCheckpoint] = &fstest.MapFile{Data: []byte(c.shown.Signed(t, deployment,
					c.signer))}
			}
			before := m.Log.String()
			a.ProveNewAuditLog(c.shown.Source())
			if a.logHead().Size != c.kept || m.Log.String() != before || len(a.reported()) != 0 {
				t.Errorf("kept %d, want %d; %d reports\n%s", a.logHead().Size, c.kept, len(a.reported()), m.Log)
			}
			if c.kept == 300 {
				return
			}
			nothing := func(string) ([]byte, error) { return nil, os.ErrNotExist }
			for _, size := range []int{700, 701} { // the beat that follows, and one on what came meanwhile
				if err := a.takeCheckpoint(hosttest.NewAuditLog(t, size, hosttest.Unchanged).Signed(t, deployment, deployment.LogKey),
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
	m := hosttest.NewMachine(t, d)
	a := openLedger(m)
	r := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
	if err := a.takeCheckpoint(r.Signed(t, d, d.LogKey), r.Source()); err != nil {
		t.Fatal(err)
	}
	_ = a.Close()
	a = openLedger(m)
	if a.logHead() != r.Head {
		t.Errorf("after a restart: %+v", a.logHead())
	}
	if err := a.takeCheckpoint(hosttest.NewAuditLog(t, 300, 5).Signed(t, d, d.LogKey), nil); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("a fork after a restart: %v", err)
	}
	_ = a.Close()
	whole, err := os.ReadFile(m.AgentDir().Path(storage.CheckpointFile))
	if err != nil {
		t.Fatal(err)
	}
	m.WriteAgentFile(whole[:100], storage.CheckpointFile)
	a = openLedger(m)
	if a.logHead().Size != 0 || !strings.Contains(m.Log.String(), "moved an invalid state file") {
		t.Errorf("torn: %+v\n%s", a.logHead(), m.Log)
	}
}

// Ten thousand hosts must not fetch tiles at every beat.
func TestHostVerifiesAuditLogGrowthAtMostOncePerMinute(t *testing.T) {
	deployment, _ := newDeploymentWithTwoBrokers(t)
	m := hosttest.NewMachine(t, deployment)
	a := openLedger(m)
	asked := 0
	show := func(r hosttest.AuditLog) error {
		return a.takeCheckpoint(r.Signed(t, deployment, deployment.LogKey), func(path string) ([]byte, error) {
			asked++
			return r.Source()(path)
		})
	}
	for i, size := range []int{10, 20, 30, 40} {
		if err := show(hosttest.NewAuditLog(t, size, hosttest.Unchanged)); err != nil || (i >= 2 && asked > 4) {
			t.Fatalf("%d: %v after %d questions", size, err, asked)
		}
	}
	if a.logHead().Size != 20 {
		t.Errorf("kept %d", a.logHead().Size)
	}
	m.Clock.Pass(time.Minute)
	if err := show(hosttest.NewAuditLog(t, 50, 15)); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("a fork a minute later: %v", err)
	}
	if err := show(hosttest.NewAuditLog(t, 50, hosttest.Unchanged)); err != nil || a.logHead().Size != 50 {
		t.Errorf("the honest one: %v, kept %d", err, a.logHead().Size)
	}
}

// b2 forked its log, and the host saw that log first. Then the stewards remove b2 from the policy.
func TestRemovedBrokersCheckpointIsForgotten(t *testing.T) {
	d, second := newDeploymentWithTwoBrokers(t)
	m := hosttest.NewMachine(t, d)
	a := openLedger(m)
	forked := hosttest.NewAuditLog(t, 300, 5)
	honest := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
	if err := a.takeCheckpoint(forked.Signed(t, d, second), forked.Source()); err != nil {
		t.Fatal(err)
	}
	if err := a.takeCheckpoint(honest.Signed(t, d, d.LogKey), honest.Source()); !errors.Is(err, logtree.ErrForked) {
		t.Fatalf("the fork was not noticed: %v", err)
	}
	chain := hosttest.NextRevision(d, func(doc *policy.Document) { delete(doc.Brokers, "b2") })
	repeated := forked.Signed(t, d, second)
	if err := errors.Join(a.takeCheckpoint(repeated, forked.Source()), a.takePolicy(chain.Proofs()[1])); err != nil {
		t.Fatal(err)
	}
	if a.takeCheckpoint(repeated, forked.Source()) == nil {
		t.Error("the removed broker's checkpoint is still accepted")
	}
	if err := a.takeCheckpoint(honest.Signed(t, d, d.LogKey), honest.Source()); err != nil ||
		a.logHead() != honest.Head {
		t.Errorf("%v, kept %+v\n%s", err, a.logHead(), m.Log)
	}
}

// A hostile broker sends frames as fast as the host takes them, each with another false claim.
func TestThreat_FalseUpdatesFromAHostileBrokerAreLoggedAtALimitedRate(t *testing.T) {
	deployment := brokertest.New(t, nil)
	first := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
	for sentence, c := range map[string]struct {
		frame func(i int, now statement.Time) watch.Frame
		said  string
		again time.Duration
	}{
		"records that contradict what was seen": {func(i int, now statement.Time) watch.Frame {
			return watch.Frame{Beat: now, Checkpoint: hosttest.NewAuditLog(t, 299-i, hosttest.Unchanged).Signed(t, deployment,
				deployment.LogKey)}
		}, "A BROKER'S AUDIT LOG CONTRADICTS", clock.LogPause},
		"longer records without their tiles": {func(i int, now statement.Time) watch.Frame {
			return watch.Frame{Beat: now, Checkpoint: hosttest.NewAuditLog(t, 700+i, hosttest.Unchanged).Signed(t, deployment,
				deployment.LogKey)}
		}, "cannot verify the broker's audit log", clock.LogPause},
		"clocks far from ours": {func(i int, now statement.Time) watch.Frame {
			return watch.Frame{Beat: now.Add(statement.Seconds(1000 + i)),
				Checkpoint: first.Signed(t, deployment, deployment.LogKey)}
		}, "differ too much", writePause},
		"revisions that do not follow": {func(i int, now statement.Time) watch.Frame {
			p := deployment.SignRequest("alice", "root", "db1", statement.Seconds(60+i), deployment.Keys["alice"], nil)
			return watch.Frame{Policy: &p}
		}, "policy revision refused", clock.LogPause},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, deployment)
			a := openLedger(m)
			if err := a.takeCheckpoint(first.Signed(t, deployment, deployment.LogKey), first.Source()); err != nil {
				t.Fatal(err)
			}
			evidence := a.agentDir.Path(storage.AsideDir, storage.CheckpointFile+"-b1")
			written := 0
			start := a.clock.Boot()
			stream := a.NewStream(false, hosttest.NewAuditLog(t, 40, hosttest.Unchanged).Source())
			show := func(i int) {
				if err := stream.Take(c.frame(i, a.clock.Now())); err != nil {
					t.Fatal(err)
				}
				if os.Remove(evidence) == nil {
					written++
				}
			}
			for i := range 20 {
				show(i)
			}
			logged := strings.Count(m.Log.String(), c.said)
			most := 1 + int((a.clock.Boot()-start)/c.again)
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
