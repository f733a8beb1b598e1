package history

import (
	"cmp"
	"errors"
	"slices"
	"sort"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Position is a place among events and alerts. The zero value is before the first event.
type Position struct {
	Events  uint64 `json:"events"`           // number of events before this position
	Alerts  int    `json:"alerts"`           // number of alerts already read since the last event
	Reports int    `json:"reports,omitzero"` // if the next event is a batch of host reports, how many of them have been read
}

// Compare orders positions.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Events, other.Events), cmp.Compare(p.Reports, other.Reports),
		cmp.Compare(p.Alerts, other.Alerts))
}

// Row is one item of the history: an event, an alert, or a single report from a batch of host reports. End is the
// position from which to continue reading after this row.
type Row struct {
	summary.Event
	End Position
}

// End returns the position after the last event and alert processed so far.
func (h *History) End() (end Position) {
	h.WithDetector(func(d *alert.Detector) { end = Position{Events: d.Events, Alerts: d.Raised} })
	return end
}

const rowsPerPage = 256

// Rows returns the next page of events and alerts after a position, in order. The page is empty at the end of the log.
func (h *History) Rows(after Position) ([]Row, error) { return h.rows(after, true) }

// WholeRows is like Rows, but returns a batch of host reports as one row instead of one row per report.
func (h *History) WholeRows(after Position) ([]Row, error) { return h.rows(after, false) }

func (h *History) rows(after Position, expand bool) ([]Row, error) {
	end := min(h.End().Events, after.Events+rowsPerPage)
	if end < after.Events || end == 0 {
		return nil, nil
	}

	var rows []Row
	for index := after.Events; index < end; index++ {
		row, err := h.row(index)
		if err != nil {
			return nil, err
		}
		if !expand {
			rows = append(rows, Row{row, Position{Events: index + 1}})
			continue
		}
		for one := range row.Each {
			if within := (Position{Events: index, Reports: one.Place()}); one.Place() == 0 || one.Place() == row.Count() {
				rows = append(rows, Row{one, Position{Events: index + 1}})
			} else if within.Compare(after) > 0 {
				rows = append(rows, Row{one, within})
			}
		}
		if len(rows) >= rowsPerPage {
			end = index + 1
		}
	}

	h.WithDetector(func(d *alert.Detector) {
		for _, a := range d.After(statement.AlertID{Event: max(after.Events, 1) - 1, N: after.Alerts}) {
			if a.ID.Event >= end {
				break
			}
			rows = append(rows, Row{a.Summary(), Position{Events: a.ID.Event + 1, Alerts: a.ID.N}})
		}
	})

	slices.SortFunc(rows, func(a, b Row) int { return a.End.Compare(b.End) })
	for i := range rows {
		// If this row is in the middle of a batch of host reports, copy the number of alerts read from the previous
		// position. Otherwise a reader who resumes here would again get the alerts that came just before the batch.
		if rows[i].End.Reports > 0 {
			rows[i].End.Alerts = after.Alerts
		}
		after = rows[i].End
	}
	return rows, nil
}

func (h *History) row(index uint64) (summary.Event, error) {
	e, err := h.Event(index)
	if err != nil {
		return summary.Event{}, err
	}
	row := summary.Of(e).WithSignIn(summary.SignInOf(e, h.newestPolicy))

	h.mu.RLock()
	first, known := h.derived.Index.first(row.Thread())
	h.mu.RUnlock()
	request, isRemembered := h.Request(row.Request)
	// Fall back to the alert detector. If its state was copied from another broker, it may know requests that this
	// broker's index does not.
	if !known {
		first = request.Index
		known = isRemembered
	}
	if !known || first >= index {
		return row, nil
	}

	if reported, is := e.(*event.HostReported); is && row.Request != "" {
		if counts, err := h.countsForEver(reported, row.Request, first); !counts || err != nil {
			return row.WithoutGrant(), err
		}
	}

	filed, err := h.row(first)
	if errors.Is(err, carryover.ErrArchived) {
		filed = summary.Event{Person: request.Person, Role: request.Role, Hosts: request.Hosts}
		err = nil
	}
	return row.WithRequest(filed), err
}

// countsForEver reports whether a request's grant covers the host that sent a report. Unlike CountsFor, it also works
// for old requests that the alert detector has forgotten, by reading the grant from the audit log.
func (h *History) countsForEver(report *event.HostReported, id broker.RequestID, filed uint64) (bool, error) {
	if _, known := h.Request(id); known {
		return h.CountsFor(report, id), nil
	}
	opened, err := h.eventIn[*event.GrantOpened](id)
	if opened == nil || err != nil {
		// The event that opened the grant was not found. If the request has been archived, that event may have been
		// too. We then cannot check, and assume that the grant covers the host.
		return filed < h.First(), err
	}
	host := h.enrolmentOf(report.Host)
	return summary.GrantScope{RequestIndex: filed, Hosts: opened.Grant.Hosts, Labels: opened.Grant.Labels}.HasReporter(report, host), nil
}

// newestPolicy is a callback for functions that look up a policy by revision number. It always returns the current
// policy, because the history does not keep older revisions.
func (h *History) newestPolicy(uint64) (doc *policy.Document) {
	h.WithDetector(func(d *alert.Detector) { doc = d.Document() })
	return doc
}

// Event reads one event. For most archived events it returns carryover.ErrArchived.
func (h *History) Event(index uint64) (event.Event, error) {
	h.mu.RLock()
	retained := h.derived.Retained
	h.mu.RUnlock()
	leaf, err := h.leaf(index, retained)
	if err != nil {
		return nil, err
	}
	return event.DecodeUnchecked(leaf)
}

func (h *History) leaf(index uint64, retained map[uint64][]byte) ([]byte, error) {
	leaves, _, err := h.log.Events(index, 1)
	if leaf := retained[index]; leaf != nil && errors.Is(err, carryover.ErrArchived) {
		return leaf, nil
	}
	if len(leaves) == 0 {
		return nil, cmp.Or[error](err, broker.Refusef(broker.Unavailable, "try again in a moment",
			"this broker has not received event %d yet", index))
	}
	return leaves[0], nil
}

// FirstAt returns the index of the first event at or after a time. It searches only unarchived events that the history
// has read.
func (h *History) FirstAt(at statement.Time) uint64 {
	isLate := func(index uint64) bool {
		event, err := h.Event(index)
		return err != nil || event.Head().At >= at
	}

	first := h.First()
	h.mu.RLock()
	keysAndRestores := slices.Collect(h.derived.Index.Keys.all)
	h.mu.RUnlock()
	// The binary search below needs ascending timestamps, but timestamps can jump backwards after a restore from
	// backup. So skip everything up to the last restore that happened before the given time.
	for _, index := range slices.Backward(keysAndRestores) {
		if index > first && !isLate(index) {
			first = index
		}
	}

	count := max(h.End().Events, first) - first
	return first + uint64(sort.Search(int(count), func(i int) bool { return isLate(first + uint64(i)) }))
}
