package summary

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Follower reads audit log events in order and turns them into summary rows. It adds details that only earlier events
// have, such as the user who holds the grant that a host reports on.
//
// It does not need the whole audit log. To complete a row, it must have read the events of the row's request and grant.
// For a host's report, it must also have read the host's enrolment, and all policies in force since the request.
type Follower struct {
	chain    policy.Chain
	revision uint64           // the most recently adopted policy revision; zero before the first
	unknown  *policy.Document // that revision, if the chain lacks it
	threads  map[string]*thread
	hosts    map[statement.HostName]*Enrolment // each host's latest enrolment

	Machines map[statement.HostName]hostverify.Machines
	Adopted  map[uint64]statement.Time // when each policy revision was adopted
}

// thread holds the details of a request or break-glass session that its later events need.
type thread struct {
	first Event
	scope GrantScope // the hosts that the grant covers; none until the request is granted
}

// NewFollower returns a Follower that has read no events yet. It looks up policy revisions in the given chain.
func NewFollower(chain policy.Chain) *Follower {
	return &Follower{chain: chain, threads: map[string]*thread{}, hosts: map[statement.HostName]*Enrolment{},
		Machines: map[statement.HostName]hostverify.Machines{}, Adopted: map[uint64]statement.Time{}}
}

// Row reads the next event and returns its summary row. The result "complete" is false if the row needs details from an
// earlier event that the Follower was not given.
func (f *Follower) Row(e event.Event) (row Event, complete bool) {
	f.Follow(e)
	row = Of(e).WithSignIn(SignInOf(e, f.policyFor))
	row.chain = f.chain
	row.adopted = f.revision
	if row.BeginsThread() {
		first := Event{Person: row.Person, Custodians: row.Custodians, Role: row.Role, Hosts: row.Hosts, Labels: row.Labels,
			requester: row.requester, requested: row.requested, CommandAs: row.CommandAs}
		f.threads[row.Thread()] = &thread{first, GrantScope{RequestIndex: row.Index}}
	}

	t := f.threads[row.Thread()]
	if t == nil {
		return row, row.Thread() == ""
	}

	complete = true
	switch e := e.(type) {
	case *event.RequestFiled:
		t.scope.RequestedAt = Body[statement.Request](e.Proof).Created
	case *event.GrantOpened:
		t.scope.Hosts = e.Grant.Hosts
		t.scope.Labels = e.Grant.Labels
	case *event.HostReported:
		var host Enrolment
		if m := f.hosts[e.Host]; m != nil {
			host = *m
			if len(t.scope.Hosts) == 0 {
				host = m.Under(e.Host, f.policy())
			}
		}
		needsPolicy := host.Pool != "" || f.chain.Current().CanLabelHosts()
		complete = len(t.scope.Labels) == 0 || (f.hosts[e.Host] != nil && (!needsPolicy || f.revision != 0))
		if row.Request != "" && !t.scope.HasReporter(e, host) {
			return row.WithoutGrant(), complete
		}
	}
	return row.WithRequest(t.first), complete
}

// policy returns the most recently adopted policy, or nil before the first. Decoding one takes milliseconds, so it is
// not done until a row needs it.
func (f *Follower) policy() *policy.Document {
	doc, _ := f.chain.At(f.revision)
	return cmp.Or(doc, f.unknown)
}

func (f *Follower) policyFor(named uint64) *policy.Document {
	if f.unknown != nil && f.revision >= named {
		return f.unknown
	}
	doc, _ := f.chain.At(max(f.revision, named))
	return cmp.Or(doc, f.chain.Current())
}

func (f *Follower) adopt(e *event.PolicyAdopted) {
	before := *f
	f.revision = e.Revision
	f.Adopted[e.Revision] = e.At
	f.unknown = nil
	if e.Revision > f.chain.Ref().Revision {
		// An invalid policy is ignored here. Reporting it is the job of `pim-ssh audit verify`.
		f.unknown, _ = policy.Parse(e.Proof.Payload)
	} else if before.revision != 0 && len(f.chain.Until(e.Revision).Spans(before.revision, policy.TopicAnyLabels, policy.TopicPools)) == 1 {
		return // no host's labels have changed
	}
	for name, m := range f.hosts {
		m.Former = m.FormerAfter(name, before.policy(), f.policy(), e.Index)
	}
}

// Follow is like Row for an event whose row is not needed, and that belongs to no request or session.
func (f *Follower) Follow(ev event.Event) {
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		f.adopt(e)
	case *event.HostEnrolled:
		f.hosts[e.Host] = new(EnrolmentOf(e))
		f.enrol(e.Host, e.Proof, e.At)
	case *event.HostRenewed:
		f.enrol(e.Host, e.Proof, e.At)
	case *event.HostRemoved:
		f.Machines[e.Host].Remove(Body[statement.Removal](e.Proof).Identity, e.At)
	case *event.HostDropped:
		f.Machines[e.Host].Drop(e.Identity, e.At)
	}
}

func (f *Follower) enrol(host statement.HostName, p statement.Proof, at statement.Time) {
	enrolment := Body[statement.Enrolment](p)
	f.Machines[host] = f.Machines[host].Enrol(p, enrolment.Identity, Body[statement.HostToken](enrolment.Token), at)
}

// Knows reports whether the follower has read an enrolment of the host.
func (f *Follower) Knows(host statement.HostName) bool { return f.hosts[host] != nil }

// RevisionAt returns the newest policy revision that had been adopted at a time.
func (f *Follower) RevisionAt(at statement.Time) (newest uint64) {
	for revision, adopted := range f.Adopted {
		if adopted <= at {
			newest = max(newest, revision)
		}
	}
	return newest
}

// Selector is for a grant that selects its hosts by label. The returned function reports whether the grant covered a
// given host at any time from first to last, inclusive. A host was enrolled for part of the second in which it left.
func (f *Follower) Selector(a *Access, first, last statement.Time) func(statement.HostName) bool {
	g := broker.Scope{Role: a.Role, Labels: a.Labels}
	revisions := hostverify.Revisions{Requested: a.requested, Last: f.RevisionAt(last)}
	return func(host statement.HostName) bool {
		return slices.ContainsFunc(f.Machines[host], func(t hostverify.Term) bool {
			return t.From <= last && t.Until >= first && revisions.LastSelecting(f.chain, g, t.Token) != 0
		})
	}
}

// AccessDuring returns an Access that has only the row's role, hosts and labels, and the given window.
func (e Event) AccessDuring(from, until statement.Time) *Access {
	return &Access{Role: e.Role, Hosts: e.Hosts, Labels: e.Labels, From: from, Until: until, requested: e.requested}
}

// LabelsDuring returns each set of labels that a host had from first to last, inclusive. It returns nil if the host was
// not enrolled then.
func (f *Follower) LabelsDuring(host statement.HostName, first, last statement.Time) (sets []map[string]string) {
	for _, t := range f.Machines[host] {
		if t.From > last || t.Until <= first {
			continue
		}
		chain := f.chain.Until(max(1, f.RevisionAt(min(last, t.Until))))
		for doc := range chain.Versions(f.RevisionAt(max(first, t.From)), policy.TopicLabels(host), policy.TopicPools) {
			sets = append(sets, hostverify.LabelsUnder(chain, doc.Revision, t.Token))
		}
	}
	return sets
}

// Fits reports whether the most recently read row matches q, ignoring q's period.
func (f *Follower) Fits(q Question, row Event) bool {
	onHost := q.Host == "" || slices.Contains(row.Hosts, q.Host)
	if !onHost && len(row.Hosts) == 0 {
		selects := f.Selector(row.AccessDuring(row.At, row.At+1), row.At, row.At)
		onHost = selects(q.Host)
	}
	isForeign := row.Request == "" && row.Entry == ""
	return onHost && q.hasRoleAndOneOf(row.Role, row.People()) && (q.ID == "" || (!isForeign && q.HasThread(row.Thread())))
}
