package verifylog

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"testing/fstest"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// later is the auditor's clock: one year after the sample log was written.
const later = statement.Time(1795420800) + 365*24*3600

// sampleLog returns the sample log in package fsm's test data, which has every kind of event. Its deployment began under
// rules 4, and an operator later raised the version.
func sampleLog(t testing.TB) [][]byte { return sampleLogIn(t, "rules5") }

// sampleLogIn returns the sample log in one folder of package fsm's test data. Version 0.1.0 wrote the one in "released".
func sampleLogIn(t testing.TB, folder string) [][]byte {
	t.Helper()
	data, err := os.ReadFile("../../rules/fsm/testdata/" + folder + "/log.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Split(bytes.TrimSuffix(data, []byte("\n")), []byte("\n"))
}

// compromisedBroker is a broker that an attacker controls. The attacker has its disk and its log key, and no other key.
type compromisedBroker struct {
	t      testing.TB
	leaves [][]byte
}

// state returns the state after all leaves. It checks nothing, as the attacker's broker would.
func (o *compromisedBroker) state() *fsm.State {
	o.t.Helper()
	state := fsm.NewState()
	for _, leaf := range o.leaves {
		event, err := event.Decode(leaf)
		if err != nil {
			o.t.Fatal(err)
		}
		fsm.Evolve(state, event)
	}
	return state
}

// auditLog returns the leaves as an audit log with valid tiles and a signed checkpoint, as an honest broker would
// publish it.
func (o *compromisedBroker) auditLog() AuditLog {
	o.t.Helper()
	files := fstest.MapFS{}
	head, grown, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(files), o.leaves)
	if err != nil {
		o.t.Fatal(err)
	}
	for _, f := range grown {
		files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	state := o.state()
	return AuditLog{Source: tiles.FromFS(files), Signed: o.sign(head, state.Digest()), Pinned: state.Chain(), Now: later}
}

// sign signs a head as b1.
func (o *compromisedBroker) sign(head statement.LogHead, state statement.Hash) logtree.Signed {
	o.t.Helper()
	deployment := o.state().Chain().Deployment()
	key := signtest.Ed25519("b1 log")
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: deployment, LogHead: head, State: state}, key)
	if err != nil {
		o.t.Fatal(err)
	}
	signed, err := logtree.Open(text, deployment, map[statement.BrokerName]statement.Key{"b1": signtest.Public(key)})
	if err != nil {
		o.t.Fatal(err)
	}
	return signed
}

// first returns the index of the first event of a kind.
func (o *compromisedBroker) first(kind broker.EventKind) int {
	o.t.Helper()
	for i, leaf := range o.leaves {
		if bytes.Contains(leaf, fmt.Appendf(nil, `"kind":%q`, kind)) {
			return i
		}
	}
	o.t.Fatalf("no %s in the log", kind)
	return 0
}

// next returns the distance from the index after to the first event of a kind at or beyond that index.
func (o *compromisedBroker) next(kind broker.EventKind, after int) int {
	o.t.Helper()
	return (&compromisedBroker{o.t, o.leaves[after:]}).first(kind)
}

// edit replaces the first occurrence of old in one leaf. The test fails if there is none.
func (o *compromisedBroker) edit(index int, old, new string) {
	o.t.Helper()
	changed := bytes.Replace(o.leaves[index], []byte(old), []byte(new), 1)
	if bytes.Equal(changed, o.leaves[index]) {
		o.t.Fatalf("%q is not in event %d: %s", old, index, o.leaves[index])
	}
	o.leaves[index] = changed
}

// renumber corrects the index field of every leaf from the given position to the end.
func (o *compromisedBroker) renumber(from int) {
	o.t.Helper()
	for i := from; i < len(o.leaves); i++ {
		start := bytes.Index(o.leaves[i], []byte(`"index":`)) + len(`"index":`)
		end := start + bytes.IndexByte(o.leaves[i][start:], ',')
		o.leaves[i] = append(fmt.Appendf(bytes.Clone(o.leaves[i][:start]), "%d", i), o.leaves[i][end:]...)
	}
}

// file runs a signed message through the state machine, and appends the resulting events.
func (o *compromisedBroker) file(p statement.Proof, at statement.Time) {
	o.t.Helper()
	command, err := fsm.CommandFor(p, at)
	if err != nil {
		o.t.Fatal(err)
	}
	decided, err := fsm.Decide(o.state(), command.WithRulesOf(o.state()))
	if err != nil || len(decided.Events) == 0 {
		o.t.Fatalf("%v, %d events", err, len(decided.Events))
	}
	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		if err != nil {
			o.t.Fatal(err)
		}
		o.leaves = append(o.leaves, leaf)
	}
}

// report returns web1's next signed report, which says that the host saw this log head.
func (o *compromisedBroker) report(what statement.ReportWhat, head statement.LogHead) statement.Proof {
	o.t.Helper()
	state := o.state()
	host, known := state.Host("web1")
	if !known {
		o.t.Fatal("web1 is not enrolled")
	}
	p, err := statement.Sign(statement.Report{
		Head: statement.Head{V: statement.Version, Kind: statement.KindReport, Deployment: state.Chain().Deployment(),
			Policy: state.Chain().Ref(), Host: "web1",
			Nonce: fmt.Sprintf("%032x", 7), Created: state.Now(), NotAfter: state.Now() + 3600},
		Sequence: host.Sequence + 1, What: what, Service: "pim-hostd", At: state.Now(), Why: "the audit log was forked",
		Log: head,
	}, signtest.Ed25519("web1 identity"))
	if err != nil {
		o.t.Fatal(err)
	}
	return p
}
