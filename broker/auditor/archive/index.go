package archive

import (
	"fmt"
	"slices"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// A period's search index consists of two files. threadsFile indexes the requests that were filed in the period, and is
// read only by queries about those requests. linksFile indexes everything else. It is small, and every query reads it.
//
// Archive.Verify rebuilds both files and compares them with the stored ones. So any change to their content requires a
// new archive format. Beware that a change to the parts of package summary that this file uses can change the content
// too.

// thread is an index entry: the events in one period that are about the same request or break-glass session. A host
// report that arrived late and is about no request or session gets an entry of its own, with an empty ID.
type thread struct {
	ID     string `json:"id,omitzero"`
	Begins bool   `json:"begins,omitzero"` // the first event of the request or session is in this period
	// The range From to Until covers the grant's window and the times of all its events.
	From       statement.Time `json:"from"`
	Until      statement.Time `json:"until"`
	Left       bool           `json:"left,omitzero"` // the end of the break-glass session was reported
	IsEntry    bool           `json:"entry,omitzero"`
	Events     []uint64       `json:"events"`
	Enrolments []uint64       `json:"enrolments,omitempty"` // host enrolments that are needed to interpret the reports
}

type links struct {
	// The range From to Until covers the times of all requests that were filed in the period.
	From  statement.Time `json:"from"`
	Until statement.Time `json:"until"`
	// The index entries for everything except requests filed in this period, which are in threadsFile. Examples are
	// break-glass sessions, and requests filed in earlier periods. The entries are sorted by their first event.
	Threads  []*thread                       `json:"threads"`
	Policies []uint64                        `json:"policies"` // indexes of the PolicyAdopted events
	Keys     []uint64                        `json:"keys"`     // indexes of the ProviderKeysChanged events
	Terms    map[statement.HostName][]uint64 `json:"terms"`    // the indexes of the events in which each host joined or left
}

// indexer makes a period's index.
type indexer struct {
	all      []*thread
	newest   map[string]*thread // for each request or session ID, its latest list of events
	links    links
	requests map[string]indexedRequest
	enrolled map[statement.HostName]uint64 // the index of each host's latest enrolment
}

type indexedRequest struct {
	index   uint64
	byLabel bool
}

func newIndexer(from *carryover.Snapshot) (*indexer, error) {
	x := &indexer{newest: map[string]*thread{}, links: links{Terms: map[statement.HostName][]uint64{}},
		requests: map[string]indexedRequest{}, enrolled: map[statement.HostName]uint64{}}
	for _, kept := range from.Kept() {
		e, err := event.DecodeUnchecked(kept.Leaf)
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", kept.Index, err)
		}
		x.remember(e, summary.Of(e))
	}
	return x, nil
}

func (x *indexer) remember(e event.Event, row summary.Event) {
	if enrolled, is := e.(*event.HostEnrolled); is {
		x.enrolled[enrolled.Host] = row.Index
	} else if row.BeginsThread() {
		x.requests[row.Thread()] = indexedRequest{row.Index, len(row.Hosts) == 0}
	}
}

func (x *indexer) add(ev event.Event) {
	row := summary.Of(ev)
	x.remember(ev, row)
	x.addLink(ev)

	id := row.Thread()
	first, last := row.Span()
	if id == "" && row.At.Sub(first) < summary.Prompt {
		return
	}

	t := x.newest[id]
	if t == nil || id == "" || row.BeginsThread() {
		t = &thread{ID: id, Begins: id == "" || row.BeginsThread(), IsEntry: row.Entry != "", From: first, Until: last}
		x.all = append(x.all, t)
		x.newest[id] = t
	}
	t.Events = append(t.Events, row.Index)
	t.cover(first, last)

	switch e := ev.(type) {
	case *event.GrantOpened:
		t.cover(e.Grant.From, e.Grant.Until)
	case *event.HostReported:
		t.Left = t.Left || row.Detail == string(statement.HostLeft)
		enrolment, isEnrolled := x.enrolled[e.Host]
		if filed := x.requests[id]; isEnrolled && id != "" && (filed.byLabel || enrolment > filed.index) {
			t.Enrolments = append(t.Enrolments, enrolment)
		}
	}
}

func (t *thread) cover(first, last statement.Time) {
	t.From = min(t.From, first)
	t.Until = max(t.Until, last)
}

func (x *indexer) addLink(ev event.Event) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		x.links.Policies = append(x.links.Policies, e.Index)
	case *event.ProviderKeysChanged:
		x.links.Keys = append(x.links.Keys, e.Index)
	}
	if event.JoinsOrLeaves(ev) {
		host := summary.SubjectOf(ev).Host
		x.links.Terms[host] = append(x.links.Terms[host], ev.Head().Index)
	}
}

func (x *indexer) finish() (requests []*thread, l links) {
	l = x.links
	for _, t := range x.all {
		slices.Sort(t.Enrolments)
		t.Enrolments = slices.Compact(t.Enrolments)
		if !t.Begins || t.IsEntry || t.ID == "" {
			l.Threads = append(l.Threads, t)
			continue
		}
		if len(requests) == 0 {
			l.From = t.From
		}
		requests = append(requests, t)
		l.From = min(l.From, t.From)
		l.Until = max(l.Until, t.Until)
	}
	return requests, l
}
