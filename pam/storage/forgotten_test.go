package storage

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Whatever is added and however the clock moves, every added request stays covered, and none that is made later is.
func TestSummaryOfPrunedRequestsCoversThemAllButNoLaterRequest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var f Forgotten
		var added []broker.RequestSpan
		moment := func(name string) statement.Time { return statement.Time(rapid.IntRange(1, 50).Draw(t, name)) }
		for range 20 {
			span := broker.RequestSpan{Asked: moment("asked"), Until: 25 + moment("until"),
				Person: rapid.SampledFrom([]statement.Person{"", "alice", "erin"}).Draw(t, "person")}
			f.Add(span, moment("now"))
			f.Expire(moment("later"))
			f.Rewind(moment("earlier"))
			added = append(added, span)
			for _, span := range added {
				if !f.Covers(span) {
					t.Fatalf("%+v does not cover %+v", f, span)
				}
			}
			if f.Covers(broker.RequestSpan{Person: "alice", Asked: 51, Until: 52}) {
				t.Fatalf("%+v covers a later request", f)
			}
		}
	})
}

func TestSummaryOfPrunedRequestsTracksOnlyALimitedNumberOfUsers(t *testing.T) {
	var f Forgotten
	for n := range 2 * maxEarly {
		span := broker.RequestSpan{Person: statement.Person(fmt.Sprint("p", n)), Asked: 1, Until: 9}
		f.Add(span, 2)
		if !f.Covers(span) || len(f.Early) > maxEarly {
			t.Fatalf("%d people after %+v", len(f.Early), span)
		}
	}
	f.Expire(9)
	if len(f.Early) != 0 || f.Anybody.Until != 0 {
		t.Errorf("%+v stays", f)
	}
}
