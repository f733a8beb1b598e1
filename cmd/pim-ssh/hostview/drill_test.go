package hostview

import (
	"slices"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

func TestReviewOfADrillCoversOnlyItsShortBreakGlassSessions(t *testing.T) {
	for name, c := range map[string]struct {
		entries, reviews int
		lasts            func(index uint64) statement.Time
	}{
		"600 hosts":                 {1200, 1, func(uint64) statement.Time { return 3 }},
		"more than a span takes":    {statement.MaxSpanned + 1, 2, func(uint64) statement.Time { return 3 }},
		"every other one is longer": {1200, 2, func(index uint64) statement.Time { return statement.Time(index%2) * 301 }},
	} {
		var all []BreakglassSession
		for index := range uint64(c.entries) {
			all = append(all, BreakglassSession{view: api.EntryView{Index: index, Drill: "d-1"}, entered: statement.Report{Service: "sshd", At: 1},
				left: statement.Report{At: 1 + c.lasts(index)}})
		}
		reviews := foldDrills(all, 1000)[0].reviews()
		for _, e := range all {
			named := slices.ContainsFunc(reviews, func(r statement.Review) bool { return r.Span.Has(e.view.Index) })
			if named != (c.lasts(e.view.Index) < 300) || len(reviews) != c.reviews {
				t.Fatalf("%s: %d reviews; entry %d is named: %t", name, len(reviews), e.view.Index, named)
			}
		}
	}
}
