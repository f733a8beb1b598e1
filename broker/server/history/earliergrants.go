package history

import (
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Limits on how many grants Earlier returns, and on how much it reads to find them.
const (
	maxEarlier     = 5
	maxLookedAt    = 200     // how many requests are examined, including those that the user only approved or denied
	maxCompared    = 50      // how many of them are searched for a denial of the same command
	maxReportsRead = 500     // host reports per grant
	maxBytesRead   = 4 << 20 // bytes of signed messages per grant
)

// Earlier returns the latest grants that the requester had for the same role, within summary.EarlierPeriod before now.
func (h *History) Earlier(id broker.RequestID, now statement.Time) (summary.Earlier, error) {
	answer := summary.Earlier{Enrolments: map[statement.HostName]statement.Proof{}}
	filed, err := h.eventIn[*event.RequestFiled](id)
	if filed == nil || err != nil {
		return answer, err
	}

	threads := h.threadsOf(summary.Question{Person: filed.Person, Role: filed.Role}, now.Add(-summary.EarlierPeriod), maxLookedAt+2)
	threads = slices.DeleteFunc(threads, func(t thread) bool { return t.ID == string(id) })
	h.WithDetector(func(d *alert.Detector) { answer.Total = d.GrantsOf(filed.Person, filed.Role) })
	if answer.Denial, err = h.denialOfSame(threads[:min(len(threads), maxCompared)], filed); err != nil {
		return answer, err
	}
	for i, t := range threads {
		answer.More = i == maxLookedAt
		if answer.More {
			break
		}
		g, err := h.earlierGrant(t, filed, now)
		if err != nil {
			return answer, err
		}
		if g == nil {
			continue
		}

		answer.More = len(answer.Grants) == maxEarlier
		if answer.More {
			break
		}
		answer.Grants = append(answer.Grants, *g)
		if err := h.addEnrolments(answer.Enrolments, g.Reports); err != nil {
			return answer, err
		}
	}

	answer.More = answer.More || h.hasArchivedSince(now.Add(-summary.EarlierPeriod))
	return answer, nil
}

// denialOfSame returns the latest denial of the command that a request is for, or nil.
func (h *History) denialOfSame(threads []thread, like *event.RequestFiled) (*summary.Denial, error) {
	wanted := summary.Body[statement.Request](like.Proof)
	for _, t := range threads {
		if !wanted.IsCommand() || t.First < h.First() {
			continue
		}
		past, err := h.pastRequest(t)
		if err != nil {
			return nil, err
		}
		if decisions := past.Dossier.Decisions; past.State == broker.StateDenied && len(decisions) > 0 {
			r := summary.Body[statement.Request](past.Dossier.Request)
			if r.Person == wanted.Person && r.Command == wanted.Command && slices.Equal(r.Hosts, wanted.Hosts) {
				d := summary.Body[statement.Decision](decisions[len(decisions)-1])
				return &summary.Denial{By: d.Person, At: d.Created, Why: d.Reason}, nil
			}
		}
	}
	return nil, nil
}

// threadsOf returns the latest threads that match q's user, role and host, newest first. The index only appends to a
// thread's events, so the returned copies can be read without the lock.
func (h *History) threadsOf(q summary.Question, since statement.Time, most int) (found []thread) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	x := h.derived.Index
	named, _ := x.named(q, h.derived.Detector.Events)
	for n, t := range slices.Backward(x.Threads) {
		if named.has(uint64(n)) && t.Until >= int64(since) {
			found = append(found, t)
			if len(found) == most {
				break
			}
		}
	}
	return found
}

// earlierGrant summarises the grant in a thread. It returns nil if the thread has no grant, belongs to a different
// requester, or is partly archived.
func (h *History) earlierGrant(t thread, like *event.RequestFiled, now statement.Time) (*summary.EarlierGrant, error) {
	if t.First < h.First() {
		return nil, nil
	}
	first, err := h.Event(t.First)
	filed, is := first.(*event.RequestFiled)
	if !is || !h.haveSameRequester(filed, like) {
		return nil, err
	}

	g := &summary.EarlierGrant{Dossier: broker.Dossier{Request: filed.Proof}}
	sum := summary.NewAccesses(summary.Question{})
	scope := summary.GrantScope{RequestIndex: t.First}
	var events []event.Event
	if events, g.Partial, err = h.withLastReports(t); err != nil {
		return nil, err
	}

	for _, ev := range events {
		row := summary.Of(ev)
		switch e := ev.(type) {
		case *event.DecisionFiled:
			g.Dossier.Decisions = append(g.Dossier.Decisions, e.Proof)
		case *event.GrantOpened:
			scope.Hosts = e.Grant.Hosts
			scope.Labels = e.Grant.Labels
		case *event.HostReported:
			if !scope.HasReporter(e, h.enrolmentOf(e.Host)) {
				continue
			}
			g.Keep(e.Proof, row.Report())
		}
		sum.Add(ev, row)
	}

	found := sum.Answer(nil, now)
	if len(found) == 0 {
		return nil, nil
	}
	g.SumUp(found[0])
	return g, nil
}

// haveSameRequester reports whether two requests come from the same user. For SSO users it also compares the subjects,
// because an identity provider can reassign a name.
func (h *History) haveSameRequester(a, b *event.RequestFiled) bool {
	if a.Person != b.Person || !a.Person.FromDirectory() {
		return a.Person == b.Person
	}
	x := summary.SignInOf(a, h.newestPolicy)
	y := summary.SignInOf(b, h.newestPolicy)
	return x != nil && y != nil && x.Subject != "" && x.Issuer == y.Issuer && x.Subject == y.Subject
}

// withLastReports reads the events of one request. It keeps only the newest host reports, up to the limits
// maxReportsRead and maxBytesRead. If it left any out, isPartial is true.
func (h *History) withLastReports(t thread) (events []event.Event, isPartial bool, err error) {
	reports := 0
	size := 0
	for _, flagged := range slices.Backward(slices.Collect(t.Events.all)) {
		reports += int(flagged % 2)
		if flagged%2 == 1 && (reports > maxReportsRead || size > maxBytesRead) {
			isPartial = true
			continue
		}
		e, err := h.Event(flagged / 2)
		if err != nil {
			return nil, false, err
		}
		proof, _ := event.ProofOf(e)
		events = append(events, e)
		size += len(proof.Payload)
	}

	slices.Reverse(events)
	return events, isPartial, nil
}

// enrolmentOf returns a host's latest enrolment, or the zero value if it has none.
func (h *History) enrolmentOf(name statement.HostName) (host summary.Enrolment) {
	h.WithDetector(func(d *alert.Detector) { host = d.EnrolmentOf(name) })
	return host
}

func (h *History) addEnrolments(to map[statement.HostName]statement.Proof, reports []statement.Proof) error {
	for _, proof := range reports {
		name := summary.Body[statement.Report](proof).Host
		if _, has := to[name]; has {
			continue
		}
		host := h.enrolmentOf(name)
		e, err := h.Event(max(host.Index, host.Rekeyed))
		if err != nil && !errors.Is(err, carryover.ErrArchived) {
			return err
		}
		if enrolled, is := e.(*event.HostEnrolled); is {
			to[name] = enrolled.Proof
		}
	}
	return nil
}
