package history

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"iter"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// routine is a log in which alice and erin have five grants each every day, for a role with a review.
type routine struct {
	*brokertest.Log
	deployment *brokertest.Deployment
	leaves     logtest.Leaves
	last       broker.Grant
}

func newRoutine(t testing.TB) *routine {
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: 14 * statement.Day,
			By: []policy.Name{"bob"}, SilenceRemoves: true}
		doc.V = 5
		doc.Roles = map[statement.RoleName]policy.Role{"db-admin": role}
		doc.Alerts = map[policy.AlertRule]policy.AlertSetting{policy.FirstUse: {Severity: policy.Info},
			policy.UnusedRole: {Threshold: 5 * int(statement.Day)}, policy.ManyActivations: {Threshold: 1},
			policy.FastApproval: {Severity: policy.Off}, policy.SamePair: {Severity: policy.Off}}
	})
	l := &routine{Log: d.NewLog(statement.TimeOf(time.Date(2026, 12, 3, 9, 0, 0, 0, time.UTC))), deployment: d}
	founding := l.Events[0].(*event.PolicyAdopted)
	founding.Rules = event.Rules
	founding.Founding = 1
	l.Add(&event.EligibilityReviewed{Person: "bob", Proof: brokertest.Unsigned(statement.Attestation{Role: "db-admin",
		People: []statement.Person{"alice", "erin"}, Keep: true})})
	return l
}

func (l *routine) addDays(days int) {
	for range days {
		l.Now = l.Now.Add(statement.Day)
		for i := range 10 {
			l.last = l.AddRequest([]statement.Person{"alice", "erin"}[i%2], "db-admin", "db1", "", "planned work")
			l.Open(l.last, "bob")
			l.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(l.last.ID), Command: "/bin/true"})
			l.Add(&event.GrantLapsed{Grant: l.last.ID})
		}
	}
	l.leaves.Follow(l.Log)
}

// drop fills up the last bundle, has each history release the events, and then drops them all from the log.
func (l *routine) drop(t testing.TB, histories ...Runner) {
	for len(l.Events)%statement.ArchiveStep != 0 {
		l.Report("db1", statement.Report{What: statement.SessionRefused})
	}
	from, _ := l.leaves.Follow(l.Log).ArchiveSnapshot()
	leaves, _, _ := l.leaves.Events(from.Size(), len(l.Events))
	c := logtest.CarryoverAfter(t, from, leaves)
	for _, h := range histories {
		if err := h.Release(t.Context(), c.Size()); err != nil {
			t.Fatal(err)
		}
	}
	l.leaves.Drop(c)
}

// upToDateCluster is a Cluster whose linearizable reads succeed at once, as if the broker were up to date.
type upToDateCluster struct{ Cluster }

func (upToDateCluster) ReadLinearizable(context.Context, func(*fsm.State)) error { return nil }

// runner returns a new history of the log, which can copy missing history from the other runners.
func (l *routine) runner(t testing.TB, others ...Runner) Runner {
	return Runner{History: New(&l.leaves, ignore), File: t.TempDir() + "/history", Cluster: upToDateCluster{},
		Log: slog.New(slog.DiscardHandler), Others: func(_ context.Context, first uint64) iter.Seq2[[]byte, error] {
			return func(yield func([]byte, error) bool) {
				for _, other := range others {
					data, _ := other.Export(first)
					if !yield(data, other.CheckExport(first)) {
						return
					}
				}
			}
		}}
}

func detectorOf(h Runner) []byte {
	data, _ := json.Marshal(h.derived.Detector, json.Deterministic(true))
	return data
}

func TestHistoryStaysCorrectAndBoundedAfterArchiving(t *testing.T) {
	l := newRoutine(t)
	h := l.runner(t)
	var sizes []int64
	for range 3 {
		l.addDays(12)
		l.drop(t, h)
		h.History = New(&l.leaves, ignore)
		must(t, h.Load(h.File))
		must(t, h.CatchUp(t.Context()))
		must(t, h.save(h.File))
		info, err := os.Stat(h.File)
		must(t, err)
		sizes = append(sizes, info.Size())
	}
	if sizes[2] > sizes[0]*11/10 {
		t.Errorf("the file grows: %d bytes", sizes)
	}
	first := l.leaves.First()
	late := l.last
	l.addDays(1)
	l.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(late.ID), Command: "/bin/late"})
	l.leaves.Follow(l.Log)
	must(t, h.CatchUp(t.Context()))

	whole := Runner{History: New(new(logtest.Leaves).Follow(l.Log), ignore)}
	must(t, whole.CatchUp(t.Context()))
	if !bytes.Equal(detectorOf(h), detectorOf(whole)) {
		t.Error("the rules remember something else than without a drop")
	}
	lookup := summary.Lookup{Question: summary.Question{Person: "erin", Host: "db1"}}
	if got, want := h.EventsFor(lookup, first, 1000), whole.EventsFor(lookup, first, 1000); !slices.Equal(got, want) || len(got) < 25 {
		t.Errorf("erin's events are %d, want %d", got, want)
	}
	rows, err := h.Rows(Position{Events: uint64(len(l.Events) - 1)})
	if err != nil || rows[0].Person != "erin" || rows[0].Role != "db-admin" {
		t.Errorf("a late report of an archived grant: %+v, %v", rows, err)
	}
	if _, err := h.Event(1); err != nil {
		t.Errorf("the reviewer's answer: %v", err)
	}
	if earlier, err := h.Earlier(l.last.Stem.Request(), l.Now); err != nil || len(earlier.Grants) != 4 || !earlier.More {
		t.Errorf("%d earlier grants, more %t, %v", len(earlier.Grants), earlier.More, err)
	}
}

func TestNewBrokerImportsAlertRuleStateFromPeer(t *testing.T) {
	l := newRoutine(t)
	old := l.runner(t)
	lost := l.runner(t)
	l.addDays(10)
	l.drop(t, old)
	l.addDays(1)
	h := l.runner(t, lost, old)
	if err := h.CatchUp(t.Context()); broker.KindOf(err) != broker.Unavailable {
		t.Fatalf("without the archived events: %v", err)
	}
	must(t, old.CatchUp(t.Context()))
	must(t, h.restartOnce(t.Context(), false))
	l.addDays(1)
	must(t, old.CatchUp(t.Context()))
	must(t, h.CatchUp(t.Context()))
	if !bytes.Equal(detectorOf(h), detectorOf(old)) || len(h.derived.Detector.Alerts) == 0 {
		t.Error("the brokers' rules remember different things, or no alerts")
	}
	if _, err := h.Event(1); err != nil {
		t.Errorf("the reviewer's answer: %v", err)
	}
	if got, want := h.EventsOf("alice", 0, 1000), old.EventsOf("alice", 0, 1000); !slices.Equal(got, want) {
		t.Errorf("alice's events are %d, want %d", got, want)
	}

	data, err := old.Export(l.leaves.First())
	must(t, err)
	for sentence, change := range map[string][2]string{
		"a null":         {`"Requests":{`, `"Requests":{"r-1":null,`},
		"another sum":    {`"Sum":"`, `"Sum":"` + statement.Hash{1}.String() + `","Was":"`},
		"more events":    {`"Detector":{"Events":`, `"Detector":{"Events":9`},
		"a role less":    {`"Roles":{"db-admin"`, `"Roles":{"other"`},
		"a wrong event":  {`"Retained":{`, `"Retained":{"5":"e30=",`},
		"a later format": {`"Version":`, `"Version":1`},
	} {
		changed := bytes.Replace(data, []byte(change[0]), []byte(change[1]), 1)
		if l.runner(t).restartFrom(t.Context(), changed) == nil {
			t.Errorf("an export with %s is taken", sentence)
		}
	}
}

func TestNewBrokerImportsSSOSubjectsAndUnreviewedSessionsFromPeer(t *testing.T) {
	l := newRoutine(t)
	corp := brokertest.NewProvider(t, "corp")
	revision := l.deployment.SignPolicy(l.deployment.NextPolicy(func(doc *policy.Document) {
		corp.AddTo(doc)
		doc.V = 5
	}), "dave")
	l.deployment.AdoptPolicy(revision)
	l.Add(&event.PolicyAdopted{Revision: 2, Proof: revision})
	zoe := l.deployment.Join(corp, "zoe")
	l.Add(&event.StatementRefused{Statement: statement.KindRequest, Person: zoe,
		Proof: l.deployment.SignRequest(zoe, "db-admin", "db1", 600, l.deployment.Keys[zoe], nil)})
	l.Add(&event.HostEnrolled{Host: "db1", Proof: l.deployment.Enrolment("db1", "db", brokertest.Key(t))})
	for _, what := range []statement.ReportWhat{statement.HostEntered, statement.HostLeft} {
		l.Report("db1", statement.Report{What: what, Service: "sshd", Session: "e-1", Account: policy.BreakglassAccount})
	}
	left := uint64(len(l.Events) - 1)
	old := l.runner(t)
	l.drop(t, old)

	h := l.runner(t, old)
	must(t, h.restartOnce(t.Context(), false))
	l.addDays(1)
	l.drop(t, h)
	h.History = New(&l.leaves, ignore)
	must(t, h.Load(h.File))
	if _, err := h.Event(left); err != nil {
		t.Errorf("the end of the session: %v", err)
	}
	if seen, err := h.SubjectsOf(zoe); err != nil || len(seen) != 1 || seen[0].Subject != "id-zoe" {
		t.Errorf("the subjects of zoe: %v, %v", seen, err)
	}

	l.Add(&event.EntryReviewed{Host: "db1", Session: "e-1", Person: "dave",
		Proof: brokertest.Unsigned(statement.Review{Entry: statement.Hash{1}})})
	l.drop(t, h)
	if _, err := h.Event(left); err == nil {
		t.Error("the end of the session is kept after its review")
	}
}

func TestResettingEventHistoryAfterArchivingRaisesNoFalseAlerts(t *testing.T) {
	l := newRoutine(t)
	l.addDays(20)
	l.drop(t)
	h := l.runner(t, l.runner(t))
	must(t, h.restartOnce(t.Context(), false))
	l.addDays(6)
	must(t, h.CatchUp(t.Context()))
	for _, a := range h.derived.Detector.Alerts {
		t.Errorf("%s: %s", a.Rule, a.Text)
	}
	for _, e := range h.derived.Detector.Eligibilities("db-admin", l.Now) {
		if e.Outcome == "remove" || e.Recommended == "remove" {
			t.Errorf("%+v", e)
		}
	}
}

func FuzzExport(f *testing.F) {
	l := newRoutine(f)
	old := l.runner(f)
	l.addDays(1)
	l.drop(f, old)
	l.addDays(1)
	data, _ := old.Export(l.leaves.First())
	f.Add(data)
	h := l.runner(f)
	if err := h.restartFrom(f.Context(), data); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if h.restartFrom(t.Context(), data) == nil {
			must(t, h.CatchUp(t.Context()))
		}
	})
}
