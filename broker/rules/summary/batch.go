package summary

import (
	"strconv"

	"pim-ssh/broker/statement"
)

// Each yields the rows to display or export for an event. Usually that is just e. For a batch of reports it is one row
// per report, as if the host had sent each separately. Their IDs add the position in the batch: 4711.1, 4711.2 and so
// on.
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

// Place returns the row's 1-based position in its batch, or 0 if it is not part of a batch.
func (e Event) Place() int { return e.place }

// Span returns the times of the earliest and latest reports, if e is a batch of host reports. Otherwise it returns
// e.When() twice.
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
	for _, one := range r.Each() {
		if one.What == statement.CommandRan && !IsApprovedRun(one) {
			runs++
		}
	}
	return "sent " + count(len(r.Batch), "report", "reports") + ", with " + count(runs, "sudo run", "sudo runs")
}
