package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/fstest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/archive/store"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// monthsLog is a signed audit log of about three months. ends has the log sizes at which an archive period can end.
type monthsLog struct {
	*brokertest.Deployment
	state    *fsm.State
	leaves   [][]byte
	now      statement.Time
	auditLog verifylog.AuditLog
	ends     []uint64
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMonthsLog returns a log with a grant every nine hours. Some logins are reported weeks late, and one break-glass
// session stays open for six weeks.
func newMonthsLog(t testing.TB) *monthsLog {
	m := &monthsLog{state: fsm.NewState(), now: brokertest.Now()}
	m.Deployment = brokertest.New(t, func(doc *policy.Document) { doc.Expires = m.now.Add(300 * statement.Day) })
	host := brokertest.Key(t)
	sequence := uint64(0)
	m.apply(fsm.CommandFor(m.Chain.Proofs()[0], m.now))
	m.apply(fsm.CommandFor(m.Enrolment("web1", "web", host), m.now))
	report := func(r statement.Report) {
		r.Head = m.Head(statement.KindReport, "")
		sequence++
		r.Host = "web1"
		r.Created = m.now
		r.NotAfter = m.now + 3600
		r.Sequence = sequence
		r.Service = "login"
		proof, err := statement.Sign(r, host)
		must(t, err)
		m.apply(fsm.CommandFor(proof, m.now))
	}
	var logins []statement.Report
	for step := 0; len(m.leaves) < 4*logtree.Width+50; step++ {
		m.now = m.now.Add(9 * 3600)
		m.apply(fsm.TickAt(m.now, nil), nil)
		for len(m.leaves)%logtree.Width > logtree.Width-4 { // so that no command's events span two bundles
			report(logins[step-1])
		}
		asked := m.SignRequest("alice", "web-deploy", "web1", 600, m.Keys["alice"], func(r *statement.Request) {
			r.Created = m.now
			r.NotAfter = m.now + 3600
			r.Expires = m.now + 3600
		})
		m.apply(fsm.CommandFor(asked, m.now))
		logins = append(logins, statement.Report{What: statement.SessionOpened, Session: fmt.Sprint("s-", step), Account: "deploy",
			Grant: string(broker.StemOf(asked.Hash()).Grant()), At: m.now})
		report(logins[step])
		switch {
		case step%50 == 49:
			report(logins[step/3])
		case step == 10:
			report(statement.Report{What: statement.HostEntered, Session: "e-1", Account: "root", At: m.now,
				Items: []string{statement.ItemTTY + "tty1"}})
		case step == 130:
			report(statement.Report{What: statement.HostLeft, Session: "e-1", Account: "root", At: m.now})
		}
	}
	m.publish()
	return m
}

func (m *monthsLog) apply(command fsm.Command, err error) {
	m.T.Helper()
	must(m.T, err)
	decided, err := fsm.Decide(m.state, command.WithRulesOf(m.state))
	must(m.T, err)
	for _, e := range decided.Events {
		fsm.Evolve(m.state, e)
		leaf, err := event.Encode(e)
		must(m.T, err)
		m.leaves = append(m.leaves, leaf)
	}
}

// sign sets m.auditLog to the tiles and a signed checkpoint of the current leaves.
func (m *monthsLog) sign() {
	files := fstest.MapFS{}
	head, grown, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(files), m.leaves)
	must(m.T, err)
	for _, f := range grown {
		files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: m.Chain.Deployment(), LogHead: head, State: m.state.Digest()}, m.LogKey)
	must(m.T, err)
	signed, err := verifylog.OpenCheckpoint(m.Chain, text)
	must(m.T, err)
	m.auditLog = verifylog.AuditLog{Source: tiles.FromFS(files), Signed: signed, Pinned: m.Chain, Now: m.now}
}

// publish signs the leaves, and sets m.ends to every size at which Ends allows a period to end.
func (m *monthsLog) publish() {
	m.sign()
	m.ends = nil
	_, err := verifylog.Verify(m.auditLog, func(e verifylog.Event) {
		one := NewEnds(0, m.now)
		one.Add(e)
		m.ends = append(m.ends, one.Sizes...)
	})
	must(m.T, err)
	if len(m.ends) < 3 {
		m.T.Fatalf("periods can end only at %v", m.ends)
	}
}

func placeAt(t testing.TB, dir string) store.Place {
	t.Helper()
	at, err := store.Open(dir, os.Getenv, time.Now)
	must(t, err)
	return at
}

// fill opens the archive in a store, and appends the periods that it does not have yet.
func (m *monthsLog) fill(ctx context.Context, at store.Place, ends []uint64) (*Archive, error) {
	a, err := Open(ctx, at, m.Chain)
	for _, size := range ends {
		if err == nil && size > a.Newest().Size {
			err = a.Append(ctx, m.auditLog.Source, m.auditLog.Signed, size)
		}
	}
	return a, err
}

// filled returns a new directory that has an archive of all periods, and the open archive.
func (m *monthsLog) filled() (string, *Archive) {
	dir := m.T.TempDir()
	a, err := m.fill(m.T.Context(), placeAt(m.T, dir), m.ends)
	must(m.T, err)
	return dir, a
}

// snapshotAt returns the archive snapshot of the first size events.
func (m *monthsLog) snapshotAt(size uint64) *carryover.Snapshot {
	b, err := carryover.NewBuilder(nil)
	must(m.T, err)
	for _, leaf := range m.leaves[:size] {
		must(m.T, b.Add(leaf))
	}
	c, err := b.Snapshot()
	must(m.T, err)
	return c
}

// damagedFiles verifies the archive in dir, and returns the names of the damaged files. dropped is the number of events that
// the brokers no longer have.
func (m *monthsLog) damagedFiles(dir string, dropped uint64) (names []string) {
	m.T.Helper()
	a, opened := Open(m.T.Context(), placeAt(m.T, dir), m.Chain)
	verified := a.Verify(m.T.Context(), Period{}, m.now, func(Period, verifylog.Verified) {})
	for _, err := range []error{cmp.Or(opened, a.CheckHas(dropped)), verified} {
		var damage Damage
		if !errors.As(err, &damage) {
			must(m.T, err)
		}
		for _, fault := range damage {
			names = append(names, fault.Where)
		}
	}
	return names
}
