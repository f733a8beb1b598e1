package statement

import (
	"slices"
	"strings"
	"testing"
)

func aBatch() Report {
	return Report{Sequence: 7, What: ReportsBatched, Service: "pim-hostd", At: 100, Grant: "g-" + strings.Repeat("a", 26),
		Batch: []Routine{
			{What: SessionOpened, Session: "s-1", Service: "sudo", Account: "root", At: 100},
			{What: CommandRan, Session: "s-1", Service: "sudo", Account: "root", At: 101, Command: "/bin/true"},
		}}
}

func TestEachReportInABatchIsAlsoValidOnItsOwn(t *testing.T) {
	batch := aBatch()
	var places []int
	for place, r := range batch.Each() {
		places = append(places, place)
		if err := r.checkContent(); err != nil || r.What != batch.Batch[place-1].What || r.Grant != batch.Grant || r.Sequence != 7 {
			t.Errorf("report %d: %+v, %v", place, r, err)
		}
		for again, same := range r.Each() {
			if again != 0 || same.What != r.What {
				t.Errorf("report %d alone yields %s at %d", place, same.What, again)
			}
		}
	}
	if !slices.Equal(places, []int{1, 2}) {
		t.Errorf("places %v", places)
	}
}

func TestReportBatchWithAnInvalidOrNestedReportIsRefused(t *testing.T) {
	full := aBatch()
	full.Batch = slices.Repeat(full.Batch[:1], MaxBatch)
	if full.checkContent() != nil {
		t.Errorf("at the limit: %v", full.checkContent())
	}
	for name, spoil := range map[string]func(*Report){
		"no grant":               func(r *Report) { r.Grant = "" },
		"empty":                  func(r *Report) { r.Batch = nil },
		"too many":               func(r *Report) { r.Batch = slices.Repeat(r.Batch[:1], MaxBatch+1) },
		"an end":                 func(r *Report) { r.Batch[0].What = GrantEnded },
		"a batch in a batch":     func(r *Report) { r.Batch[0].What = ReportsBatched },
		"a run without command":  func(r *Report) { r.Batch[1].Command = "" },
		"a report without time":  func(r *Report) { r.Batch[1].At = 0 },
		"an account of its own":  func(r *Report) { r.Account = "root" },
		"another kind of report": func(r *Report) { r.What = SessionOpened },
	} {
		r := aBatch()
		spoil(&r)
		if r.checkContent() == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
