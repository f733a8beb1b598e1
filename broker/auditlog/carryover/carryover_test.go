package carryover

import (
	"bytes"
	"maps"
	"os"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// threeBundles returns a log of three bundles. It starts with package fsm's sample log, which has every kind of event
// of rules 5, and is filled up with host reports. Those in the last bundle are dated one day later.
func threeBundles(t testing.TB) [][]byte {
	t.Helper()
	data, err := os.ReadFile("../../rules/fsm/testdata/rules5/log.ndjson")
	must(t, err)
	leaves := bytes.Split(bytes.TrimSpace(data), []byte("\n"))
	last, err := event.Decode(leaves[len(leaves)-1])
	must(t, err)
	for len(leaves) < 3*statement.ArchiveStep {
		at := last.Head().At.Add(statement.Seconds(len(leaves)/512) * statement.Day)
		what := statement.SessionRefused
		if len(leaves)%100 == 0 {
			what = statement.HostReady
		}
		e := &event.HostReported{Host: "web1", Proof: brokertest.Unsigned(statement.Report{What: what, At: at,
			Head: statement.Head{Kind: statement.KindReport}})}
		event.Stamp(e, uint64(len(leaves)), at)
		leaf, err := event.Encode(e)
		must(t, err)
		leaves = append(leaves, leaf)
	}
	return leaves
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// build extends an archive snapshot to cover all leaves, which must start at the first event of the audit log.
func build(t testing.TB, from *Snapshot, leaves [][]byte) *Snapshot {
	t.Helper()
	b, err := NewBuilder(from)
	must(t, err)
	for _, leaf := range leaves[from.Size():] {
		must(t, b.Add(leaf))
	}
	c, err := b.Snapshot()
	must(t, err)
	return c
}

func TestArchiveSnapshotDependsOnlyOnEventsAndHasStableHash(t *testing.T) {
	leaves := threeBundles(t)
	atOnce := build(t, nil, leaves)
	inSteps := build(t, build(t, build(t, nil, leaves[:256]), leaves[:512]), leaves)
	if !inSteps.IsNamedBy(atOnce.Statement(statement.Head{})) {
		t.Error("three periods give another carryover than one")
	}
	var tree tiles.Tree
	var sum statement.Hash
	for _, leaf := range leaves {
		tree.Add(leaf)
		sum = event.NextSum(sum, leaf)
	}
	if head, _ := tree.Head(tree.Size()); inSteps.Edge().LogHead != head || inSteps.Sum() != sum {
		t.Errorf("head %v and sum %v, want %v and %v", inSteps.Edge().LogHead, inSteps.Sum(), head, sum)
	}
	const signed = "1b7c16ab48244e583d961f240e1fc747b66ff4c7c186036e690be9755824e76d"
	if got := statement.HashOf(atOnce.Bytes()).String(); got != signed {
		t.Errorf("the hash is %s: statements that operators have signed would name another carryover", got)
	}
}

func TestArchiveSnapshotKeepsEventsThatItsStateReferences(t *testing.T) {
	leaves := threeBundles(t)
	for _, size := range []int{256, 768} {
		c := build(t, nil, leaves[:size])
		state, err := c.State()
		must(t, err)
		kept := map[uint64]bool{}
		kinds := map[broker.EventKind]int{}
		for _, k := range c.Kept() {
			e, err := event.Decode(k.Leaf)
			must(t, err)
			kept[k.Index] = bytes.Equal(k.Leaf, leaves[k.Index])
			kinds[e.Head().Kind]++
		}
		named := map[uint64]bool{state.Epoch().Index: true}
		for _, h := range state.Hosts() {
			named[h.Index] = true
			if h.Readiness != nil {
				named[h.Readiness.Index] = true
			}
			if h.StandingPrivilege != nil {
				named[h.StandingPrivilege.Index] = true
			}
		}
		for _, r := range state.Requests() {
			named[r.Index] = true
		}
		for _, e := range state.BreakglassSessions() {
			named[e.Index] = true
		}
		for index := range maps.Keys(named) {
			if !kept[index] {
				t.Errorf("of %d events, %d is not kept: %.80s", size, index, leaves[index])
			}
		}
		if kinds["PolicyAdopted"] != int(state.Chain().Ref().Revision) || kinds["KeysUnblocked"] == 0 ||
			kinds["HostReported"] > len(named) || kinds["StatementRefused"] > 0 {
			t.Errorf("of %d events, these are kept: %v", size, kinds)
		}
	}
}

func TestArchiveSnapshotCannotBeBuiltFromIncompleteEvents(t *testing.T) {
	leaves := threeBundles(t)
	b, err := NewBuilder(nil)
	must(t, err)
	must(t, b.Add(leaves[0]))
	if _, err := b.Snapshot(); err == nil {
		t.Error("a carryover of one event")
	}
	if b.Add(leaves[2]) == nil {
		t.Error("event 2 was taken for event 1")
	}
}

func FuzzParse(f *testing.F) {
	whole := build(f, nil, threeBundles(f)[:256])
	f.Add(whole.Bytes())
	f.Add(whole.Bytes()[:len(whole.Bytes())-1])
	f.Add([]byte(firstLine))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := Parse(data)
		if same := bytes.Equal(data, whole.Bytes()); same != (err == nil && c.IsNamedBy(whole.Statement(statement.Head{}))) {
			t.Fatalf("the same bytes: %v; %v", same, err)
		}
		if err == nil {
			_, _ = NewBuilder(c) // it must not panic
		}
	})
}
