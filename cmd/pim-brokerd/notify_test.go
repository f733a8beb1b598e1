package main

import (
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/rules/alert"
)

// idsSince returns the IDs of all events from index first onwards, and the IDs of their alerts.
func (r *testCluster) idsSince(first int) (ids []string) {
	events := len(r.log(""))
	alerts, err := untilAnswered(func() ([]alert.Alert, error) { return auditquery.Alerts(r.t.Context(), r.as("frank"), true) })
	r.must(err)
	for index := first; index < events; index++ {
		ids = append(ids, strconv.Itoa(index))
		for _, a := range alerts {
			if int(a.ID.Event) == index {
				ids = append(ids, a.ID.String())
			}
		}
	}
	return ids
}

// distinct returns the IDs of the deliveries for event from and later, in order of first arrival. The test fails if a
// duplicate has different content. Earlier events are ignored, because a new destination also receives the events of
// the second in which a broker started with it.
func distinct(t testing.TB, all []delivery, from int) (ids []string) {
	seen := map[string]string{}
	for _, d := range all {
		event, _, _ := strings.Cut(strings.TrimPrefix(d.id, "a-"), ".")
		if index, err := strconv.Atoi(event); err == nil && index < from {
			continue
		}
		if before, again := seen[d.id]; again && before != d.content {
			t.Fatalf("two messages with one id:\n%s\n%s", before, d.content)
		} else if !again {
			seen[d.id] = d.content
			ids = append(ids, d.id)
		}
	}
	return ids
}
