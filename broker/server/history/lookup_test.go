package history

import (
	"encoding/json/v2"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// twoGrants returns a log with a grant on db1, events 1 to 4, and one on web1.
func twoGrants(t testing.TB) *logtest.Leaves {
	log := brokertest.New(t, nil).NewLog(brokertest.Now())
	log.Open(log.AddRequest("alice", "db-admin", "db1", "", "work"), "bob")
	log.Open(log.AddRequest("erin", "web-deploy", "web1", "", "work"))
	return new(logtest.Leaves).Follow(log)
}

// The file of 0.2.0 has no index. A broker that went on from it would answer that nothing happened before the upgrade.
func TestHistoryIndexIsRebuiltAfterUpgrade(t *testing.T) {
	leaves := twoGrants(t)
	file := t.TempDir() + "/history"
	before := New(leaves, ignore)
	must(t, before.CatchUp(t.Context()))
	detector, err := json.Marshal(before.derived.Detector)
	must(t, err)
	sum, _ := leaves.Sum(before.End().Events)
	old := fmt.Appendf(nil, `{"Version":2,"Sum":"%s","Derived":{"Detector":%s,"ByPerson":{"bob":{"Last":2,"Steps":"Ag=="}}}}`,
		sum, detector)
	check := statement.HashOf(old)
	must(t, os.WriteFile(file, append(check[:], old...), 0o600))

	h := New(leaves, ignore)
	if h.Load(file) == nil {
		t.Fatal("the file is taken")
	}
	must(t, h.CatchUp(t.Context()))
	must(t, h.save(file))
	restarted := New(leaves, ignore)
	must(t, restarted.Load(file))
	for _, h := range []*History{h, restarted} {
		found := h.EventsFor(summary.Lookup{Question: summary.Question{Host: "db1"}}, 0, 9)
		if !slices.Equal(found, []uint64{0, 1, 2, 3, 4}) || !slices.Equal(h.EventsOf("bob", 0, 9), []uint64{2}) {
			t.Errorf("db1 has the events %v, and bob %v", found, h.EventsOf("bob", 0, 9))
		}
	}
}

// A lookup comes from the network.
func FuzzEventsFor(f *testing.F) {
	h := New(twoGrants(f), ignore)
	if err := h.CatchUp(f.Context()); err != nil {
		f.Fatal(err)
	}
	f.Add("alice", "db1", "db-admin", "g-", int64(0), int64(0), uint64(0), uint64(9), uint64(0))
	f.Add("", "db1", "", "", int64(-1), int64(math.MaxInt64), uint64(1), uint64(math.MaxUint64), uint64(math.MaxUint64))
	f.Fuzz(func(t *testing.T, person, host, role, id string, since, until int64, first, end, from uint64) {
		found := h.EventsFor(summary.Lookup{First: first, End: end, Keys: true, Question: summary.Question{
			Since: statement.Time(since), Until: statement.Time(until), Person: statement.Person(person),
			Host: statement.HostName(host), Role: statement.RoleName(role), ID: id}}, from, 5)
		if len(found) > 5 || !slices.IsSorted(found) ||
			(len(found) > 0 && (found[0] < from || slices.Max(found) >= h.End().Events)) {
			t.Errorf("from %d: %v", from, found)
		}
	})
}
