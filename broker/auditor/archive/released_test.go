package archive

import (
	"bytes"
	"encoding/json/v2"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Verify regenerates a period's files and compares them with the stored ones. A change that fails a test in this file
// would therefore report intact archives as altered, so it needs a new archive format.

var update = flag.Bool("update", false, "add to testdata what it lacks")

func TestArchiveWrittenByEarlierReleaseStillVerifies(t *testing.T) {
	const dir = "testdata/format1"
	if _, err := os.Stat(dir); err != nil && *update {
		m := newMonthsLog(t)
		must(t, os.MkdirAll(dir, 0o755))
		_, err := m.fill(t.Context(), placeAt(t, dir), m.ends[:3])
		must(t, err)
	}
	bundle, err := os.ReadFile(dir + "/tile/entries/000.gz")
	must(t, err)
	leaves, err := tiles.InflateLeaves(bundle, logtree.Width)
	must(t, err)
	const never = statement.Time(1) << 40
	first, _ := verifylog.NewReplayAfter(nil, never)
	_, err = first.Take(leaves[0])
	must(t, err)
	a, err := Open(t.Context(), placeAt(t, dir), first.State().Chain())
	must(t, err)
	must(t, a.Verify(t.Context(), Period{}, never, func(Period, verifylog.Verified) {}))
	if got := a.Newest().Number; got != 3 {
		t.Errorf("%d periods", got)
	}
}

// oneOfEachKind returns named sample events: one of each kind of event, and each kind of report both on time and late.
func oneOfEachKind(t *testing.T) map[string]event.Event {
	all := map[string]event.Event{}
	paths, err := filepath.Glob("../../rules/fsm/testdata/events/*.json")
	must(t, err)
	for _, path := range paths {
		leaf, err := os.ReadFile(path)
		must(t, err)
		all[strings.TrimSuffix(filepath.Base(path), ".json")], err = event.DecodeUnchecked(bytes.TrimSpace(leaf))
		must(t, err)
	}
	const now, grant = statement.Time(1795420800), "g-ooix5rwbmrqko46dcxayizrbqr"
	add := func(name string, r statement.Report) {
		e := &event.HostReported{Host: "db1", Proof: brokertest.Unsigned(r)}
		event.Stamp(e, 9, now)
		all[name] = e
	}
	for _, what := range strings.Fields("opened closed refused log-refused ended ran residue readiness standing host-keys " +
		"asked entered left drilled recorded summed") {
		r := statement.Report{What: statement.ReportWhat(what), At: now - 59}
		add(what, r)
		r.At--
		add(what+", late", r)
		r.Session = "e-1"
		add(what+", of an entry", r)
		r.Session = "s-1"
		r.Grant = grant
		add(what+", of a grant", r)
	}
	ran := func(at statement.Time) statement.Report {
		return statement.Report{What: statement.CommandRan, Grant: grant, At: at}
	}
	add("batch", brokertest.Batch(ran(now-5), ran(now-90), ran(now+7), ran(now)))
	return all
}

func TestArchiveIndexEntryForEachKindOfEventNeverChanges(t *testing.T) {
	const path = "testdata/index.txt"
	text, err := os.ReadFile(path)
	must(t, err)
	for name, e := range oneOfEachKind(t) {
		x, err := newIndexer(nil)
		must(t, err)
		x.add(e)
		requests, links := x.finish()
		threads, err := json.Marshal(requests)
		must(t, err)
		rest, err := json.Marshal(links, json.Deterministic(true))
		must(t, err)
		line := fmt.Appendf(nil, "%s: %s %s\n", name, threads, rest)
		if *update && !bytes.Contains(text, []byte("\n"+name+": ")) {
			text = append(text, line...)
			must(t, os.WriteFile(path, text, 0o644))
		}
		if !bytes.Contains(text, append([]byte("\n"), line...)) {
			t.Errorf("%s lacks this line; -update adds that of a new kind, and changes none:\n%s", path, line)
		}
	}
}
