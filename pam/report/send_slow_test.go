//go:build root && slow

package report

import (
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// Whatever answers are lost, and whenever the agent restarts, each report arrives once, each kind in order, and no
// number is left out.
func TestEachReportArrivesOnce(t *testing.T) {
	d := brokertest.New(t, nil)
	rapid.Check(t, func(r *rapid.T) {
		h := newTestHost(t, d)
		h.add(statement.SessionOpened, leastOvertaken+4)
		for range 10 {
			h.add(statement.SessionOpened, rapid.IntRange(0, 1).Draw(r, "routine"))
			h.add(statement.GrantEnded, rapid.IntRange(0, 1).Draw(r, "urgent"))
			h.send(rapid.IntRange(0, 2).Draw(r, "answers"), rapid.Bool().Draw(r, "lost"))
			if rapid.Bool().Draw(r, "restart") {
				h.restart()
			}
		}
		h.send(1000, false)
		if err := h.checkEnds(); err != nil {
			r.Fatalf("%v: sent %q", err, h.sessions())
		}
		last := map[statement.ReportWhat]string{}
		for _, report := range h.firstTaken() {
			if report.Session <= last[report.What] {
				r.Fatalf("sent %q", h.sessions())
			}
			last[report.What] = report.Session
		}
		if len(h.firstTaken()) != h.written || h.missed != 0 || h.count != 0 {
			r.Fatalf("%d of %d taken, %d missing, %d left", len(h.firstTaken()), h.written, h.missed, h.count)
		}
	})
}
