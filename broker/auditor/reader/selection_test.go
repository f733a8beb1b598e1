package reader

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"fmt"
	"io"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

var firstDay = statement.TimeOf(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC))

// day returns the midnight that is n days after firstDay.
func day(n int) statement.Time { return firstDay.Add(statement.Seconds(n) * statement.Day) }

// memoryLog is an audit log in memory, with a broker's index. It counts the bundles that are read.
type memoryLog struct {
	files   map[string][]byte
	head    statement.LogHead
	chain   policy.Chain
	history *history.History
	page    int // the page size of the index's answers
	bundles int
}

func newMemoryLog(t testing.TB, d *brokertest.Deployment, log *brokertest.Log) *memoryLog {
	leaves := new(logtest.Leaves).Follow(log)
	r := &memoryLog{files: map[string][]byte{}, chain: d.Chain, history: history.New(leaves, func(summary.Event) {}),
		page: 7}
	all, _, _ := leaves.Events(0, math.MaxInt)
	head, files, err := tiles.Grow(r.head, r.read, all)
	if err = cmp.Or(err, r.history.CatchUp(t.Context())); err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		r.head = head
		r.files[file.Path] = file.Data
	}
	return r
}

func (r *memoryLog) read(path string) ([]byte, error) {
	if strings.Contains(path, "entries") {
		r.bundles++
	}
	return r.files[path], nil
}

func (r *memoryLog) selection(q summary.Question) *Selection {
	r.bundles = 0
	s := &Selection{Question: q, auditLog: &tiles.Reader{Source: r.read, Head: r.head}, chain: r.chain, now: day(1000),
		index: func(l summary.Lookup, from uint64) ([]uint64, error) {
			return r.history.EventsFor(l, from, r.page), nil
		}}
	s.makeCaches()
	return s
}

// newFleet returns an audit log of the given number of days. Each host has about five grants a day, each with seven
// events. The host "rare" has one grant a day.
func newFleet(t testing.TB, days, hosts int) *memoryLog {
	d := brokertest.New(t, nil)
	log := d.NewLog(firstDay)
	log.Add(&event.HostEnrolled{Host: "rare", Proof: d.Enrolment("rare", "db", brokertest.Key(t))})
	for n := range days {
		for i := range 5 * hosts {
			host := statement.HostName(fmt.Sprint("h", i%hosts))
			person := statement.Person("erin")
			log.Now = day(n) + statement.Time(10*i)
			if i == hosts {
				host = "rare"
				person = "alice"
			}
			g := log.AddRequest(person, "db-admin", host, "", "planned work")
			log.Open(g, "bob")
			log.Report(host, statement.Report{What: statement.SessionOpened, Grant: string(g.ID), Service: "sshd"})
			log.Report(host, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"})
			log.Add(&event.GrantReturned{Grant: g.ID, Person: person, Proof: brokertest.Unsigned(statement.End{})})
		}
	}
	return newMemoryLog(t, d, log)
}

func TestAuditQueryReadsOnlyNeededBundlesAndVerifiesThem(t *testing.T) {
	const days, hosts = 30, 15
	r := newFleet(t, days, hosts)
	all := int(r.head.Size / 256)
	for _, first := range []int{1, days - 3} {
		q := summary.Question{Host: "rare", Since: day(first), Until: day(first + 2)}
		// three searches by time, the enrolment, and each grant in one or two bundles
		most := 3*(int(math.Log2(float64(all)))+2) + 1 + 2*2
		if found, err := r.selection(q).Grants(); err != nil || len(found) != 2 || r.bundles > most {
			t.Errorf("day %d: %d grants from %d of %d bundles: %v", first, len(found), r.bundles, all, err)
		}
		if rows := listed(t, r.selection(q)); len(rows) != 2*7 || r.bundles > most {
			t.Errorf("day %d: %d events from %d of %d bundles", first, len(rows), r.bundles, all)
		}
	}
	for path, data := range r.files {
		r.files[path] = bytes.ReplaceAll(data, []byte("alice"), []byte("carol"))
	}
	if _, err := r.selection(summary.Question{Host: "rare"}).Grants(); broker.KindOf(err) != broker.Invalid {
		t.Errorf("an altered event is taken: %v", err)
	}
	if err := exportRows(r.selection(summary.Question{Person: "alice"}), io.Discard); err == nil {
		t.Error("an altered event is exported")
	}
}

// exportRows writes the rows of audit export, as JSON lines.
func exportRows(s *Selection, to io.Writer) error {
	return s.Each(func(_ event.Event, row summary.Event) error {
		line, err := json.Marshal(row)
		if err == nil {
			_, err = to.Write(append(line, '\n'))
		}
		return err
	})
}

// listed returns the rows of audit list.
func listed(t testing.TB, s *Selection) (rows []summary.Event) {
	s.Late = true
	if err := s.Each(func(_ event.Event, row summary.Event) error { rows = append(rows, row); return nil }); err != nil {
		t.Fatal(err)
	}
	return rows
}

// BenchmarkQuestion asks the same of records of two sizes. The smaller one is the floor.
func BenchmarkQuestion(b *testing.B) {
	for _, days := range []int{29, 290} {
		r := newFleet(b, days, 100)
		r.page = 8192
		for week, first := range map[string]int{"early": 7, "last": days - 7} {
			q := summary.Question{Host: "h7", Since: day(first), Until: day(first + 7)}
			for command, ask := range map[string]func() int{
				"list":   func() int { return len(listed(b, r.selection(q))) },
				"grants": func() int { found, _ := r.selection(q).Grants(); return len(found) },
			} {
				b.Run(fmt.Sprintf("%s/%s-week-of-%d-days", command, week, days), func(b *testing.B) {
					rows := 0
					best := time.Hour
					runtime.GC() // of the records, which a client does not hold
					for b.Loop() {
						for range 10 {
							start := time.Now()
							rows = ask()
							best = min(best, time.Since(start))
						}
					}
					b.ReportMetric(float64(rows), "rows")
					b.ReportMetric(float64(r.bundles), "bundles")
					b.ReportMetric(float64(r.head.Size), "events")
					b.ReportMetric(best.Seconds()*1000, "best-ms")
				})
			}
		}
	}
}

// BenchmarkExport exports the same from records of two sizes. The smaller one is the floor.
func BenchmarkExport(b *testing.B) {
	for _, days := range []int{30, 290} {
		company := brokertest.NewCompany(b, 1, firstDay, days)
		r := newMemoryLog(b, company.Deployment, company.Log)
		r.page = 8192
		for _, c := range []struct {
			person statement.Person
			days   int
		}{{"p010", 30}, {"", 1}, {"", 30}} {
			b.Run(fmt.Sprintf("%d-of-%d-days/person=%s", c.days, days, c.person), func(b *testing.B) {
				var out bytes.Buffer
				for b.Loop() {
					out.Reset()
					q := summary.Question{Person: c.person, Since: firstDay, Until: day(c.days)}
					if err := exportRows(r.selection(q), &out); err != nil {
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
