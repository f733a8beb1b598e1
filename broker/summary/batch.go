package summary

import (
	"strconv"

	"pim-ssh/broker/statement"
)

// Each yields the rows that people and receivers get of an event: one for each report in a batch, as if the host had
// sent it alone, with the id INDEX.PLACE. Any other row yields itself.
func (e Event) Each(yield func(Event) bool) {
	if !e.isBatch() {
		yield(e)
		return
	}
	for place, report := range e.report.Each() {
		row := e
		if place > 1 {
			row.missed = 0
		}
		row.ID = e.ID + "." + strconv.Itoa(place)
		row.place = place
		row.setReport(report)
		if e.Request == "" {
			row.Request = e.grant().Request()
			row = row.WithoutGrant()
		}
		if !yield(row) {
			return
		}
	}
}

// Count returns how many rows Each yields.
func (e Event) Count() int {
	if e.isBatch() {
		return len(e.report.Batch)
	}
	return 1
}

// Place returns which report of a batch the row is, from 1 on; 0 for any other row.
func (e Event) Place() int { return e.place }

// Span returns the earliest and the latest When of the rows that Each yields.
func (e Event) Span() (first, last statement.Time) {
	if !e.isBatch() {
		return e.When(), e.When()
	}
	first = e.report.Batch[0].At
	last = e.report.Batch[0].At
	for _, one := range e.report.Batch {
		first = min(first, one.At)
		last = max(last, one.At)
	}
	return first, last
}

func (e Event) isBatch() bool {
	return e.report != nil && e.report.What == statement.ReportsBatched && len(e.report.Batch) > 0
}

// batchText describes a batch as a whole.
func batchText(r statement.Report) string {
	runs := 0
	for _, one := range r.Batch {
		if one.What == statement.CommandRan {
			runs++
		}
	}
	return "sent " + count(len(r.Batch), "report", "reports") + ", with " + count(runs, "sudo run", "sudo runs")
}
