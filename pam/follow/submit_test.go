//go:build root

package follow

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

// leftovers returns a report of changes left behind by a grant, with the given items and one more.
func leftovers(items ...string) statement.Report {
	return statement.Report{What: statement.ResidueFound, Grant: "g-7k2m4abcdefghijklmnopqrstu", Service: "pim-hostd",
		Items: append(items, "planted: /etc/sudoers.d/x: sudo rules, mode 0440")}
}

func TestQueuedReportIsSentInFormatThatBrokersAccept(t *testing.T) {
	t.Parallel()
	var large []string
	for n := range statement.MaxItems - 1 {
		large = append(large, fmt.Sprintf("planted: /%d%s: keys", n, strings.Repeat(`"`, 200)))
	}
	for name, c := range map[string]struct {
		rules      int
		report     statement.Report
		refusal    broker.Kind // of a report with fields
		withFields bool
	}{
		"rules 7":                              {7, leftovers(), "", true},
		"rules 6":                              {6, leftovers(), "", false},
		"a broker of 0.1.0":                    {0, leftovers(), "", false},
		"brokers restored since the beat":      {7, leftovers(), broker.Invalid, false},
		"it was sent before the host upgraded": {7, leftovers(), broker.Conflict, false},
		"the fields do not fit":                {7, leftovers(large...), "", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := brokertest.New(t, nil)
			m := hosttest.NewMachine(t, d)
			b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
			b.RefuseReport.Store(new(func(r statement.Report) broker.Kind {
				if r.HasFields() {
					return c.refusal
				}
				return ""
			}))
			f := newFollower(m, b.Address())
			f.config.Reports.Put(c.report)
			f.config.Reports.Flush()
			saved := m.Reports()
			if len(saved) != 1 || saved[0].HasFields() {
				t.Fatalf("a host that is downgraded cannot read %+v", saved)
			}
			f.start()
			wait.For(t, "a watch", func() bool { return b.Watches() == 1 })
			b.SendFrame(watch.Frame{Index: hosttest.Index(1), Beat: statement.TimeOf(m.Clock.Wall()), Rules: c.rules})
			wait.For(t, "the report", func() bool { return len(b.Reports()) > 0 })
			if got := b.Reports()[0]; got.HasFields() != c.withFields || got.Sequence != saved[0].Sequence ||
				!slices.Equal(got.LeftBehind().Findings, saved[0].LeftBehind().Findings) {
				t.Errorf("sent %+v", got)
			}
		})
	}
}

// Brokers would take the other form for a second report with the same number.
func TestUnansweredReportKeepsItsFormatWhenBrokerVersionChanges(t *testing.T) {
	t.Parallel()
	for _, rules := range [][2]int{{6, 7}, {7, 6}} {
		d := brokertest.New(t, nil)
		m := hosttest.NewMachine(t, d)
		b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
		var answers atomic.Bool
		b.RefuseReport.Store(new(func(statement.Report) broker.Kind {
			if answers.Swap(true) {
				return ""
			}
			return broker.Unavailable
		}))
		f := newFollower(m, b.Address())
		report := leftovers()
		report.Order = statement.Ahead
		report.Extra = `{"later":1}`
		p := f.sign(t, report)
		for attempt, inForce := range rules {
			if err := f.connect(t, inForce).submit(t.Context(), p); (err == nil) != (attempt == 1) {
				t.Fatalf("attempt %d: %v", attempt, err)
			}
		}
		if got, want := b.Reports()[0], rules[0] == 7; got.HasFields() != want || got.IsAhead() != want || (got.Extra != "") != want {
			t.Errorf("rules %d, then %d: sent %+v", rules[0], rules[1], got)
		}
	}
}

// A restore makes the host read these reports again, perhaps after a downgrade.
func TestAcceptedBreakglassReportIsSavedInDowngradeSafeFormat(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	f := newFollower(m, b.Address())
	p := f.sign(t, statement.Report{What: statement.HostEntered, Service: "login", Account: "root", Session: "e-1",
		Items: []string{statement.ItemTTY + "tty1"}, Order: statement.Ahead})
	if err := f.connect(t, 7).submit(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	all, err := f.agentDir.ListSubmitted()
	if err != nil || len(all) != 1 {
		t.Fatalf("saved %v (%v)", all, err)
	}
	if saved, err := f.agentDir.ReadSubmitted(all[0]); err != nil || saved.HasFields() || !b.Reports()[0].IsAhead() {
		t.Errorf("sent %+v, saved %+v (%v)", b.Reports()[0], saved, err)
	}
}

func TestStartOfABreakGlassSessionIsResentIfARestoreLostIt(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	f := newFollower(m, hosttest.NewScriptedBroker(t, d, d.BrokerKey).Address())
	start := f.sign(t, statement.Report{What: statement.HostEntered, Service: "login", Account: "root", Session: "e-1",
		Items: []string{statement.ItemTTY + "tty1"}})
	if err := f.connect(t, 7).submit(t.Context(), start); err != nil {
		t.Fatal(err)
	}
	f.config.Reports.Put(statement.Report{What: statement.HostLeft, Service: "login", Account: "root", Session: "e-1"})

	f.reportLostBreakglass(statement.Restore{Epoch: 1}, 0)
	var queued []statement.ReportWhat
	for _, r := range m.Reports() {
		queued = append(queued, r.What)
	}
	if got := fmt.Sprint(queued); !strings.HasSuffix(got, "entered left]") {
		t.Errorf("the queue holds %s, want the end after the start", got)
	}
}

// connect returns the submitter of a new connection, whose broker has announced the given rules version.
func (f *testFollower) connect(t *testing.T, rules int) *submitter {
	t.Helper()
	route := f.route(f.ledger.Chain())
	client, err := f.config.Uplink.Open(t.Context(), route, f.ledger.Enrolment().Identity)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	s := f.newSubmitter(client)
	s.tookHeartbeat(rules)
	return s
}

func (f *testFollower) sign(t *testing.T, r statement.Report) statement.Proof {
	t.Helper()
	head, err := f.ledger.NewHead(statement.KindReport, statement.Day)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(f.ledger.Enrolment().Identity)
	if err != nil {
		t.Fatal(err)
	}
	r.Head = head
	r.Sequence = 1
	r.At = head.Created
	p, err := statement.Sign(r, signer)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
