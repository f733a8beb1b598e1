package archive

import (
	"encoding/json/v2"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"testing"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestArchiveIndexLookupMatchesFullScanButReadsFewEvents(t *testing.T) {
	m := newMonthsLog(t)
	dir, a := m.filled()
	var all []event.Event
	for _, leaf := range m.leaves[:a.Newest().Size] {
		e, err := event.Decode(leaf)
		must(t, err)
		all = append(all, e)
	}
	answer := func(q summary.Question, has func(index uint64) bool) ([]*summary.Access, string) {
		f := summary.NewFollower(m.Chain)
		sum := summary.NewAccesses(q)
		for _, e := range all {
			if has(e.Head().Index) {
				row, _ := f.Row(e)
				sum.Add(e, row)
			}
		}
		found := sum.Answer(f, m.now)
		text, err := json.Marshal(found)
		must(t, err)
		return found, string(text)
	}
	firstAt := func(at statement.Time) uint64 {
		return uint64(sort.Search(len(all), func(i int) bool { return all[i].Head().At >= at }))
	}
	always := func(uint64) bool { return true }
	accesses, _ := answer(summary.Question{}, always)
	lookups := []summary.Lookup{{Question: summary.Question{ID: "e-1@web1"}}, {Question: summary.Question{ID: accesses[34].ID}}}
	for since := all[0].Head().At; since < all[len(all)-1].Head().At; since = since.Add(6 * statement.Day) {
		q := summary.Question{Since: since, Until: since.Add(7 * statement.Day), Host: "web1"}
		lookups = append(lookups, summary.Lookup{Question: q, First: firstAt(q.Since), End: firstAt(q.Until)})
	}
	for _, l := range lookups {
		found, err := a.EventsFor(t.Context(), l, a.Newest().Size, nil)
		must(t, err)
		some, got := answer(l.Question, func(index uint64) bool { return (index >= l.First && index < l.End) || slices.Contains(found, index) })
		if _, want := answer(l.Question, always); got != want || len(some) == 0 || len(found) > 40 {
			t.Errorf("%+v reads %v too, and gives\n%s\nwant\n%s", l, found, got, want)
		}
	}
	other, err := os.ReadFile(filepath.Join(dir, a.Newest().file(threadsFile)))
	must(t, err)
	withChangedFile(t, dir, a.Periods()[0].file(threadsFile), func([]byte) []byte { return other }, func() {
		if _, err := a.EventsFor(t.Context(), lookups[1], a.Newest().Size, nil); !errors.As(err, new(Damage)) {
			t.Errorf("with the index of another period in its place: %v", err)
		}
	})
	withChangedFile(t, dir, a.Newest().file(threadsFile), remove, func() {
		if _, err := a.EventsFor(t.Context(), lookups[2], a.Newest().Size, nil); err != nil {
			t.Errorf("the first week needs the requests of the last period: %v", err)
		}
	})
}
