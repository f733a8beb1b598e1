package audit

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/history"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

var firstDay = statement.TimeOf(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC))

// companyRecord is a record in memory that counts the bundles that are read.
type companyRecord struct {
	files   map[string][]byte
	head    statement.LogHead
	history *history.History
	bundles int
}

func newCompanyRecord(t testing.TB, days int) *companyRecord {
	leaves := new(brokertest.Leaves).Follow(brokertest.NewCompany(t, 1, firstDay, days).Log)
	r := &companyRecord{files: map[string][]byte{}, history: history.New(leaves, func(summary.Event) {})}
	all, _, _ := leaves.Events(0, math.MaxInt)
	head, files, err := tiles.Grow(r.head, r.read, all)
	if err = cmp.Or(err, r.history.CatchUp(t.Context())); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		r.head, r.files[file.Path] = head, file.Data
	}
	return r
}

func (r *companyRecord) read(path string) ([]byte, error) {
	if strings.Contains(path, "entries") {
		r.bundles++
	}
	return r.files[path], nil
}

func (r *companyRecord) selection(person statement.Person, from, until statement.Seconds) *Selection {
	s := &Selection{Question: summary.Question{Person: person, Since: firstDay.Add(from), Until: firstDay.Add(until)},
		Record: tiles.Reader{Source: r.read, Head: r.head}}
	if r.bundles = 0; person != "" {
		s.index = func(_ summary.Lookup, from uint64) ([]uint64, error) { return r.history.EventsOf(person, from, 7), nil }
	}
	return s
}

func TestASelectionReadsOnlyItsBundlesAndChecksThem(t *testing.T) {
	r := newCompanyRecord(t, 4)
	var indexed, scanned strings.Builder
	err := export(r.selection("p010", 0, 9*statement.Day), "csv", &indexed)
	few, scan := r.bundles, r.selection("p010", 0, 9*statement.Day)
	scan.index = nil
	if err = cmp.Or(err, export(scan, "csv", &scanned)); err != nil || indexed.String() != scanned.String() ||
		!strings.Contains(indexed.String(), "the primary database is down") || 2*few > r.bundles {
		t.Errorf("%v; from %d bundles:\n%s\nfrom %d:\n%s", err, few, &indexed, r.bundles, &scanned)
	}
	for path, data := range r.files {
		r.files[path] = bytes.ReplaceAll(data, []byte("p010"), []byte("p011"))
	}
	if err := export(r.selection("p010", 0, 9*statement.Day), "csv", io.Discard); err == nil {
		t.Error("an altered event is exported")
	}
}

// BenchmarkExport exports the same from records of two sizes. The smaller one is the floor.
func BenchmarkExport(b *testing.B) {
	for _, days := range []int{30, 290} {
		r := newCompanyRecord(b, days)
		for _, c := range []struct {
			person statement.Person
			days   int
		}{{"p010", 30}, {"", 1}, {"", 30}} {
			b.Run(fmt.Sprintf("%d-of-%d-days/person=%s", c.days, days, c.person), func(b *testing.B) {
				var out bytes.Buffer
				for b.Loop() {
					out.Reset()
					if err := export(r.selection(c.person, 0, statement.Seconds(c.days)*statement.Day), "jsonl",
						&out); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(bytes.Count(out.Bytes(), []byte("\n"))), "rows")
				b.ReportMetric(float64(r.head.Size), "events")
				b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N), "mean-ms")
			})
		}
	}
}
