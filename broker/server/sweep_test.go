package server

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/nodetest"
)

// TestPeriodicExpiryCheckLogsOnlyRequestsThatHaveExpired moves the clock past a request's expiry on a real cluster of
// one.
func TestPeriodicExpiryCheckLogsOnlyRequestsThatHaveExpired(t *testing.T) {
	d := brokertest.New(t, nil)
	now := brokertest.Now()
	clock := func() statement.Time { return now }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	node := nodetest.Start(d, cluster.Config{Now: clock})
	defer node.Close()

	ask := d.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), func(r *statement.Request) {
		r.Expires = now + 100
	})
	for _, proof := range []statement.Proof{d.Enrolment("db1", "db", brokertest.Key(t)), ask} {
		command, err := fsm.CommandFor(proof, now)
		must(err)
		_, err = node.Propose(t.Context(), command)
		must(err)
	}

	sweep := &Sweep{Cluster: node, Now: clock, Log: slog.New(slog.DiscardHandler)}
	index := func() (n uint64) {
		must(node.ReadLinearizable(context.Background(), func(s *fsm.State) { n = s.Index() }))
		return n
	}
	before := index()
	for range 3 {
		sweep.once(t.Context())
	}
	if index() != before {
		t.Errorf("with nothing due the sweep recorded %d events", index()-before)
	}
	now += 101
	for range 3 {
		sweep.once(t.Context())
	}
	if index() != before+1 {
		t.Fatalf("the sweep recorded %d events, want one", index()-before)
	}
	leaves, _, err := node.Events(before, 1)
	must(err)
	e, err := event.Decode(leaves[0])
	must(err)
	if expired, is := e.(*event.RequestExpired); !is || expired.Request != broker.StemOf(ask.Hash()).Request() {
		t.Errorf("it recorded %+v", e)
	}
}

// testCluster is a cluster without raft, which applies each proposed command directly to its log.
type testCluster struct {
	*logtest.Live
	t *testing.T
}

func (p testCluster) ReadLinearizableAsLeader(_ context.Context, fn func(*fsm.State)) error {
	return p.ReadStale(fn)
}

func (p testCluster) Propose(_ context.Context, command fsm.Command) (fsm.Outcome, error) {
	decided, err := fsm.Decide(p.State, command.WithRulesOf(p.State))
	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		must(p.t, err)
		p.Leaves = append(p.Leaves, leaf)
		fsm.Evolve(p.State, e)
	}
	return decided.Outcome, err
}

// TestScheduledGrantStartIsCheckedAgainstRoleHours has one grant start within its role's hours, and one outside them.
func TestScheduledGrantStartIsCheckedAgainstRoleHours(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	must(t, err)
	start := brokertest.Now() - brokertest.Now()%60 + 115 // the sweep comes in the next minute, which must not count
	clock := start.Std().In(berlin)
	minute := (int(clock.Weekday())+6)%7*24*60 + clock.Hour()*60 + clock.Minute()
	for within, want := range map[bool]broker.EventKind{true: "GrantStarted", false: "GrantRevoked"} {
		from := minute
		if !within {
			from = (minute + 1) % (7 * 24 * 60)
		}
		d := brokertest.New(t, func(doc *policy.Document) {
			role := doc.Roles["db-admin"]
			role.Hosts.Labels = map[string]string{"tier": "web"}
			role.Hours = &policy.Hours{Zone: "Europe/Berlin", Weekly: []policy.Span{{From: from, Until: from + 1}}}
			doc.Roles["db-admin"] = role
		})
		log := testCluster{logtest.NewLive(t, d), t}
		log.File(d.Enrolment("db1", "web", brokertest.Key(t)))
		ask := d.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), func(r *statement.Request) { r.At = start })
		for _, p := range []statement.Proof{ask,
			d.SignRequest("erin", "db-admin", "db1", 60, brokertest.Key(t), func(r *statement.Request) { r.At = start })} {
			log.fileWithChecks(p, broker.ProposerChecks{Hours: true})
			log.fileWithChecks(d.Approve("bob", p, nil), broker.ProposerChecks{Hours: true})
		}
		log.fileWithChecks(d.SignRequest("alice", "db-admin", "db1", 60, brokertest.Key(t), func(r *statement.Request) {
			r.Expires = start
		}), broker.ProposerChecks{Hours: true})
		sweep := &Sweep{Cluster: log, Now: func() statement.Time { return start + 10 },
			Log: slog.New(slog.DiscardHandler)}
		sweep.once(t.Context())
		e, err := event.Decode(log.Leaves[len(log.Leaves)-1])
		must(t, err)
		if judged := event.ChecksOf(e); e.Head().Kind != want || judged.Hours != within ||
			judged.Local != clock.Format("Mon 15:04") {
			t.Errorf("%t: %s %+v: %s", within, e.Head().Kind, judged, log.Leaves[len(log.Leaves)-1])
		}
		if log.State.Due(start + 10) {
			t.Error("the start is still due")
		}
		auditor, _ := verifylog.NewReplayAfter(nil, start+10)
		for i, leaf := range log.Leaves {
			if _, err := auditor.Take(leaf); err != nil {
				t.Fatalf("an audit refuses event %d: %v", i, err)
			}
		}
	}
}

// fileWithChecks files a message with the given results of the leader's checks.
func (g testCluster) fileWithChecks(p statement.Proof, j broker.ProposerChecks) {
	g.t.Helper()
	command, err := fsm.CommandFor(p, brokertest.Now())
	must(g.t, err)
	if j.Code != nil {
		j.Code.Seed = statement.HashOf([]byte("x")) // the only TOTP seed in these tests
	}
	command.Checks = j
	decided, _ := fsm.Decide(g.State, command.WithRulesOf(g.State))
	if len(decided.Events) == 0 {
		g.t.Fatal("the message produced no event")
	}
	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		must(g.t, err)
		g.Leaves = append(g.Leaves, leaf)
		fsm.Evolve(g.State, e)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
