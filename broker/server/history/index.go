package history

import (
	"cmp"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// index finds the events that are relevant to an auditor's query. It may return too many, because the auditor's client
// does the exact filtering. Its fields are exported so that it can be saved as JSON.
type index struct {
	Threads  []thread
	People   map[statement.Person]*postings
	Roles    map[statement.RoleName]*postings
	Hosts    map[statement.HostName]*host
	ByLabels map[string]*labelled // keyed by the requests' summary.Scope
	Pools    map[statement.PoolName]labelSet
	Policies indexes // PolicyAdopted events
	Keys     indexes // changes to identity providers' keys, and restores from backup (EpochBegun)

	ListsRestores bool // false if Keys may lack restores, because an older release saved the index; see addOldRestores

	numbers map[string]int // maps an ID to the position of its newest thread in Threads
}

// thread groups the events of one request or break-glass session.
//
// A thread without an ID is a special case. It holds a single host report that reached the audit log late, and belongs
// to no request or session (see threadOf).
type thread struct {
	ID          string `json:",omitzero"`
	First       uint64
	From, Until int64 // time span that covers the grant's window and all the events
	Open        bool  `json:",omitzero"` // a break-glass session whose end has not been reported
	ByLabel     bool  `json:",omitzero"`
	// Events lists the thread's events. Each value is the event's index times two, plus a flag in the low bit. The flag
	// is 1 for a host report or for the reporting host's enrolment, and 0 for anything else.
	Events indexes

	// ends lists the reports in which hosts say that this grant has ended. It is filled only for grants that select
	// hosts by label, and may be nil. It is just an optimisation that lets ReportsOf skip those reports, so it is not
	// saved in the history file.
	ends *indexes
}

// postings is the index entry for one user, role or host. It lists the requests, break-glass sessions and other events
// that mention that user, role or host.
type postings struct {
	Threads indexes // positions in index.Threads
	// Events lists the standalone events, which belong to no request or break-glass session. In a host's entry, it also
	// lists all other reports from that host.
	Events indexes
}

type host struct {
	postings `json:",embed"`
	Terms    indexes              // the events that enrolled or removed the host
	Enrolled uint64               `json:",omitzero"` // index of the latest enrolment
	Labels   labelSet             `json:",omitempty"`
	Pools    []statement.PoolName `json:",omitempty"`
}

// labelled groups the requests that select hosts by the same labels.
type labelled struct {
	Labels  labelSet
	Threads indexes
}

// labelSet is a set of labels as KEY=VALUE. For a host or pool, it holds every label that it has ever had.
type labelSet []string

func (s labelSet) with(labels map[string]string) labelSet {
	for _, label := range text.Labels(labels) {
		s = lists.AppendNew(s, label)
	}
	return s
}

func newIndex() *index {
	return &index{People: map[statement.Person]*postings{}, Roles: map[statement.RoleName]*postings{},
		Hosts: map[statement.HostName]*host{}, ByLabels: map[string]*labelled{},
		Pools: map[statement.PoolName]labelSet{}, ListsRestores: true, numbers: map[string]int{}}
}

// resume rebuilds x.numbers, the map that finds a request or break-glass session by its ID. That is necessary after
// loading the index, for example, because the map is not saved.
func (x *index) resume() {
	x.numbers = make(map[string]int, len(x.Threads))
	for n, t := range x.Threads {
		if t.ID != "" {
			x.numbers[t.ID] = n
		}
	}
}

// first returns the index of the first event of a request or break-glass session.
func (x *index) first(id string) (uint64, bool) {
	n, known := x.numbers[id]
	if !known {
		return 0, false
	}
	return x.Threads[n].First, true
}

// add adds the next event. doc is the policy in force after it.
func (x *index) add(e event.Event, row summary.Event, doc *policy.Document) {
	x.addContext(e, doc)
	var names []*postings
	for _, person := range row.People() {
		names = append(names, lists.GetOrAdd(x.People, person))
	}
	if row.Role != "" {
		names = append(names, lists.GetOrAdd(x.Roles, row.Role))
	}
	for _, name := range row.Hosts {
		names = append(names, &lists.GetOrAdd(x.Hosts, name).postings)
	}

	n, inThread := x.threadOf(row)
	if !inThread {
		for _, p := range names {
			p.Events.add(row.Index)
		}
		return
	}

	for _, p := range names {
		p.Threads.add(uint64(n))
	}
	x.addToThread(n, e, row)
}

// threadOf returns the position in x.Threads of the request or break-glass session that an event belongs to. If this is
// the first event of either, it adds a new thread.
//
// It also adds a thread for a standalone host report that reached the audit log late. A thread stores a time span, so a
// search can then find the report by when it really happened.
func (x *index) threadOf(row summary.Event) (n int, found bool) {
	n, found = x.numbers[row.Thread()]
	begins := row.BeginsThread()
	first, last := row.Span()
	if !begins && (found || row.At.Sub(first) < summary.Prompt) {
		return n, found
	}

	n = len(x.Threads)
	x.Threads = append(x.Threads, thread{First: row.Index, From: int64(first), Until: int64(last)})
	if begins {
		x.Threads[n].ID = row.Thread()
		x.numbers[row.Thread()] = n
	}
	return n, true
}

func (x *index) addToThread(n int, ev event.Event, row summary.Event) {
	t := &x.Threads[n]
	first, last := row.Span()
	t.cover(first)
	t.cover(last)

	switch e := ev.(type) {
	case *event.RequestFiled:
		t.ByLabel = len(row.Labels) > 0
		if t.ByLabel {
			same := lists.GetOrAdd(x.ByLabels, text.Join(row.Scope(), "\n"))
			same.Labels = row.Scope()
			same.Threads.add(uint64(n))
		}
	case *event.GrantOpened:
		t.cover(e.Grant.From)
		t.cover(e.Grant.Until)
	case *event.HostReported:
		h := lists.GetOrAdd(x.Hosts, e.Host)
		// Include the event that enrolled the host. Whoever reads this report needs that event to check that the grant
		// covers the host.
		if t.ByLabel || h.Enrolled > t.First {
			t.Events.add(2*h.Enrolled + 1)
		}
		t.Open = row.BeginsThread() || (t.Open && row.Detail != string(statement.HostLeft))
		t.Events.add(2*row.Index + 1)
		h.Events.add(row.Index)
		if t.ByLabel && row.Detail == string(statement.GrantEnded) {
			t.ends = cmp.Or(t.ends, new(indexes))
			t.ends.add(row.Index)
		}
		return
	}
	t.Events.add(2 * row.Index)
}

func (t *thread) cover(at statement.Time) {
	t.From = min(t.From, int64(at))
	t.Until = max(t.Until, int64(at))
}

// addContext indexes the events that are needed to interpret others: policies, provider keys, restores, and host
// enrolments and removals.
func (x *index) addContext(ev event.Event, doc *policy.Document) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		x.Policies.add(e.Index)
		for name, pool := range doc.Pools {
			x.Pools[name] = x.Pools[name].with(pool.Labels)
		}
		for name, labels := range doc.LabelsByHost() {
			h := lists.GetOrAdd(x.Hosts, name)
			h.Labels = h.Labels.with(labels)
		}
	case *event.ProviderKeysChanged, *event.EpochBegun:
		x.Keys.add(e.Head().Index)
	case *event.HostEnrolled:
		h := lists.GetOrAdd(x.Hosts, e.Host)
		enrolment := summary.EnrolmentOf(e)
		h.Enrolled = e.Index
		h.Labels = h.Labels.with(enrolment.Labels)
		if enrolment.Pool != "" {
			h.Pools = lists.AppendNew(h.Pools, enrolment.Pool)
		}
	}

	if event.JoinsOrLeaves(ev) {
		lists.GetOrAdd(x.Hosts, summary.SubjectOf(ev).Host).Terms.add(ev.Head().Index)
	}
}
