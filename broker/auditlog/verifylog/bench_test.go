package verifylog

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// growingLog builds an audit log for benchmarks by running commands through the state machine, on a simulated clock.
type growingLog struct {
	*brokertest.Deployment
	state  *fsm.State
	leaves [][]byte
	now    statement.Time
	grants int
}

func newGrowingLog(b *testing.B) *growingLog {
	g := &growingLog{Deployment: brokertest.New(b, brokertest.WithLoadUsers), state: fsm.NewState()}
	g.AddLoadKeys()
	g.now = brokertest.Now()
	g.apply(fsm.CommandFor(g.Chain.Proofs()[0], g.now))
	g.apply(fsm.CommandFor(g.Enrolment("web1", "web", brokertest.Key(b)), g.now))
	return g
}

func (g *growingLog) must(err error) {
	if err != nil {
		g.T.Fatal(err)
	}
}

// apply runs a command, and returns the time spent deciding it and applying its events. That excludes verifying its
// signature.
func (g *growingLog) apply(command fsm.Command, err error) time.Duration {
	start := time.Now()
	decided, refused := fsm.Decide(g.state, command.WithRulesOf(g.state))
	g.must(cmp.Or(err, refused))
	for _, e := range decided.Events {
		fsm.Evolve(g.state, e)
		leaf, err := event.Encode(e)
		g.must(err)
		g.leaves = append(g.leaves, leaf)
	}
	return time.Since(start)
}

// activate advances the clock by after, opens a one-hour grant, and returns the time spent on its request and approval.
func (g *growingLog) activate(after statement.Seconds) time.Duration {
	g.now = g.now.Add(after)
	if after > 0 {
		g.apply(fsm.TickAt(g.now, nil), nil)
	}
	g.grants++
	n := g.grants % brokertest.LoadUsers
	asker := brokertest.LoadUser(n)
	asked := g.SignRequest(asker, brokertest.LoadRole(n), "web1", 3600, g.Keys[asker], func(r *statement.Request) {
		r.Created = g.now
		r.NotAfter = g.now + 3600
		r.Expires = g.now + 3600
	})
	approval := g.Approve(brokertest.LoadUser(n^1), asked, func(d *statement.Decision) {
		d.Created = g.now
		d.NotAfter = g.now + 3600
	})
	return g.apply(fsm.CommandFor(asked, g.now)) + g.apply(fsm.CommandFor(approval, g.now))
}

// auditLog writes the audit log to a temporary directory, and returns it with a signed checkpoint.
func (g *growingLog) auditLog() AuditLog {
	dir := g.T.TempDir()
	source := tiles.FromFS(os.DirFS(dir))
	head, files, err := tiles.Grow(statement.LogHead{}, source, g.leaves)
	g.must(err)
	for _, f := range files {
		path := filepath.Join(dir, f.Path)
		g.must(cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, f.Data, 0o600)))
	}
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: g.Chain.Deployment(), LogHead: head, State: g.state.Digest()},
		g.LogKey)
	g.must(err)
	signed, err := logtree.Open(text, g.Chain.Deployment(), g.Chain.Current().LogKeys())
	g.must(err)
	g.leaves = nil
	return AuditLog{Source: source, Signed: signed, Pinned: g.Chain, Now: g.now}
}

// compareWithNew opens grants alternately in this deployment and in a new one, and reports the median time of each.
func (g *growingLog) compareWithNew(b *testing.B, gap statement.Seconds) {
	for range 5 {
		b.Run("decision", func(b *testing.B) {
			var took, floor [201]float64
			young := newGrowingLog(b)
			for i := range took {
				took[i] = g.activate(gap).Seconds() * 1000
				floor[i] = young.activate(gap).Seconds() * 1000
			}
			slices.Sort(took[:])
			slices.Sort(floor[:])
			b.ReportMetric(took[len(took)/2], "p50-ms")
			b.ReportMetric(floor[len(floor)/2], "floor-ms")
		})
	}
}

func BenchmarkTenThousandOpenGrants(b *testing.B) {
	g := newGrowingLog(b)
	for range 10_000 {
		g.activate(0)
	}
	g.compareWithNew(b, 0)
}

// BenchmarkGrowth opens 100 000 grants, one a minute. Each has five events, two of them with a signature.
func BenchmarkGrowth(b *testing.B) {
	g := newGrowingLog(b)
	snapshotAfter := func(grants int) (kb float64) {
		for g.grants < grants {
			g.activate(60)
		}
		data, err := fsm.EncodeState(g.state)
		g.must(err)
		return float64(len(data)) / 1024
	}
	early := snapshotAfter(2000)
	late := snapshotAfter(100_000)
	g.compareWithNew(b, 60)
	auditLog := g.auditLog()
	b.Run("record", func(b *testing.B) {
		if _, err := Verify(auditLog, nil); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(auditLog.Signed.Size)/b.Elapsed().Seconds(), "events-per-s")
		b.ReportMetric(1000/brokertest.SignAndVerifyMS(), "ed25519-per-s")
		b.ReportMetric(late, "snapshot-KB")
		b.ReportMetric(early, "floor-KB")
	})
}
