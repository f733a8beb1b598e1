//go:build slow

package reader

import (
	"encoding/json/v2"
	"fmt"
	"slices"
	"testing"

	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// The index only shortens the reading: every answer is the one that the whole record gives.
func TestAuditQueryResultsAreSameWithAndWithoutIndex(t *testing.T) {
	d, log := writeStory(t)
	checkIndexChangesNoAnswer(t, newMemoryLog(t, d, log))
	checkIndexChangesNoAnswer(t, newMemoryLog(t, d, log.InBatches()))
}

func checkIndexChangesNoAnswer(t *testing.T, r *memoryLog) {
	answer := func(s *Selection) string {
		grants, err := s.Grants()
		text, _ := json.Marshal(grants)
		rows, _ := json.Marshal(listed(t, s))
		return fmt.Sprintf("%s\n%s\n%v", text, rows, err)
	}
	all, _ := r.selection(summary.Question{}).Grants()
	questions := []summary.Question{{}, {Host: "db1"}, {Host: "db2"}, {Host: "db3"}, {Host: "web1"}, {Host: "gone"},
		{Host: "pooled"},
		{Person: "alice"}, {Person: "bob", Host: "db2"}, {Person: "c2"}, {Person: "frank"}, {Role: "root"},
		{Role: "root", Host: "web1"}, {ID: "e-1@db1"}, {ID: all[len(all)/2].ID[:9]}}
	times := []statement.Time{0, day(tuesday), day(tuesday) + 9*hour + 1, day(tuesday + 1), day(tuesday + 30), day(999)}
	for _, q := range questions {
		for i, since := range times {
			for _, until := range append(slices.Clone(times[i+1:]), 0) {
				q.Since = since
				q.Until = until
				scan := r.selection(q)
				scan.index = nil
				if indexed, scanned := answer(r.selection(q)), answer(scan); indexed != scanned {
					t.Fatalf("%+v: by the index:\n%s\nwithout:\n%s", q, indexed, scanned)
				}
			}
		}
	}
}
