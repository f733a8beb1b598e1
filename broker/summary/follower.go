package summary

import (
	"maps"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Follower reads events in order, and names the person of each. It may be given only some of a record's events: a row
// is right if it was given the row's request and grant, and for a report the host's enrolment and the policies in
// force since the request.
type Follower struct {
	chain   policy.Chain
	doc     *policy.Document // adopted last; nil before the first such event
	threads map[string]*thread
	hosts   map[statement.HostName]*member
}

// thread is what later events need to know of a request or an entry.
type thread struct {
	first Event
	scope GrantScope // names no host until the request is a grant
}

// member is the machines that had a host's name.
type member struct {
	Enrolment        // the latest
	terms     []term // oldest first
}

// term is a time in which a host was enrolled with the same labels.
type term struct {
	from, until statement.Time // until is zero while it lasts
	labels      map[string]string
}

// NewFollower returns a Follower that has read nothing. It takes the policies that events name from the chain.
func NewFollower(chain policy.Chain) *Follower {
	return &Follower{chain: chain, threads: map[string]*thread{}, hosts: map[statement.HostName]*member{}}
}

// Row returns the row of the next event. It is not complete if the follower lacks an earlier event that it needs.
func (f *Follower) Row(e event.Event) (row Event, complete bool) {
	f.followHosts(e)
	row = Of(e).WithSignIn(SignInOf(e, f.policyFor))
	if row.BeginsThread() {
		first := Event{Person: row.Person, Custodians: row.Custodians, Role: row.Role, Hosts: row.Hosts, Labels: row.Labels,
			asker: row.asker}
		f.threads[row.Thread()] = &thread{first, GrantScope{Filed: row.Index}}
	}
	t := f.threads[row.Thread()]
	if t == nil {
		return row, row.Thread() == ""
	}
	complete = true
	switch e := e.(type) {
	case *event.RequestFiled:
		t.scope.Asked = Body[statement.Request](e.Proof).Created
	case *event.GrantOpened:
		t.scope.Hosts, t.scope.Labels = e.Grant.Hosts, e.Grant.Labels
	case *event.HostReported:
		var host Enrolment
		if m := f.hosts[e.Host]; m != nil {
			host = m.Under(e.Host, f.doc)
		}
		needsPolicy := host.Pool != "" || f.chain.Current().CanLabelHosts()
		complete = len(t.scope.Labels) == 0 || f.hosts[e.Host] != nil && (!needsPolicy || f.doc != nil)
		if row.Request != "" && !t.scope.HasReporter(e, host) {
			return row.WithoutGrant(), complete
		}
	}
	return row.WithRequest(t.first), complete
}

func (f *Follower) policyFor(named uint64) *policy.Document {
	if f.doc != nil && f.doc.Revision >= named {
		return f.doc
	}
	if doc, known := f.chain.At(named); known {
		return doc
	}
	return f.chain.Current()
}

func (f *Follower) followHosts(ev event.Event) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		before, known := f.doc, false
		if f.doc, known = f.chain.At(e.Revision); !known {
			f.doc, _ = policy.Parse(e.Proof.Payload) // audit verify names one that does not parse
		}
		for name, m := range f.hosts {
			m.Former = m.FormerAfter(name, before, f.doc, e.Index)
			if m.isListed() && !maps.Equal(m.terms[len(m.terms)-1].labels, m.Under(name, f.doc).Labels) {
				m.end(e.At + 1) // it had both sets of labels within that second
				m.begin(name, e.At, f.doc)
			}
		}
	case *event.HostEnrolled:
		if f.hosts[e.Host] == nil {
			f.hosts[e.Host] = &member{}
		}
		f.hosts[e.Host].Enrolment = EnrolmentOf(e)
		f.hosts[e.Host].begin(e.Host, e.At, f.doc)
	case *event.HostRenewed:
		if m := f.hosts[e.Host]; m != nil && e.Returned {
			m.begin(e.Host, e.At, f.doc)
		}
	case *event.HostRemoved:
		f.hosts[e.Host].end(e.At)
	case *event.HostDropped:
		f.hosts[e.Host].end(e.At)
	}
}

func (m *member) isListed() bool {
	return m != nil && len(m.terms) > 0 && m.terms[len(m.terms)-1].until == 0
}

func (m *member) begin(name statement.HostName, at statement.Time, doc *policy.Document) {
	m.end(at)
	m.terms = append(m.terms, term{from: at, labels: m.Under(name, doc).Labels})
}

func (m *member) end(at statement.Time) {
	if m.isListed() {
		m.terms[len(m.terms)-1].until = at
	}
}

// Knows reports whether the follower has read an enrolment of the host.
func (f *Follower) Knows(host statement.HostName) bool { return f.hosts[host] != nil }

// Selected returns the hosts that were enrolled, and that all selectors selected, at some time from first to last.
func (f *Follower) Selected(first, last statement.Time, by ...policy.Selector) []statement.HostName {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.hosts)), func(host statement.HostName) bool {
		return !f.wasSelected(host, first, last, by...)
	})
}

// wasSelected reports whether all selectors selected a host at some time from first to last.
func (f *Follower) wasSelected(host statement.HostName, first, last statement.Time, by ...policy.Selector) bool {
	return f.Knows(host) && slices.ContainsFunc(f.hosts[host].terms, func(t term) bool {
		return t.from <= last && (t.until == 0 || t.until > first) &&
			!slices.ContainsFunc(by, func(s policy.Selector) bool { return !s.Selects(host, t.labels) })
	})
}

// Fits reports whether the row that was read last fits all of a question but its period.
func (f *Follower) Fits(q Question, row Event) bool {
	onHost := q.Host == "" || slices.Contains(row.Hosts, q.Host) ||
		len(row.Hosts) == 0 && f.wasSelected(q.Host, row.At, row.At, policy.Selector{Labels: row.Labels})
	isForeign := row.Request == "" && row.Entry == ""
	return onHost && q.hasRoleAndOneOf(row.Role, row.People()) && (q.ID == "" || !isForeign && q.HasThread(row.Thread()))
}
