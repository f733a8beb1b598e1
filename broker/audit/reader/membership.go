package reader

import (
	"errors"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// membership reads and caches the events in which hosts enrolled and left.
type membership struct {
	selection *Selection
	events    map[statement.HostName][]event.Event // in order
	all       *summary.Follower                    // nil until the events of every host have been read

	// These maps are filled in when the events of every host are read.
	loggedUnder map[statement.Hash]uint64          // the policy revision in force when each enrolment or removal was logged
	tallies     map[statement.Key]*statement.Proof // the last signed report count of each removed machine
}

func newMembership(s *Selection) *membership {
	return &membership{selection: s, events: map[statement.HostName][]event.Event{}, loggedUnder: map[statement.Hash]uint64{},
		tallies: map[statement.Key]*statement.Proof{}}
}

// memberOf returns the host that joins, renews its enrolment or leaves in an event; "" for any other event.
func memberOf(e event.Event) statement.HostName {
	if event.ChangesEnrolment(e) {
		return summary.SubjectOf(e).Host
	}
	return ""
}

// of returns the events of one host.
func (m *membership) of(host statement.HostName) ([]event.Event, error) {
	if found, isRead := m.events[host]; isRead || m.all != nil {
		return found, nil
	}

	p, err := m.selection.planFor(summary.Lookup{Question: summary.Question{Host: host, Until: beforeAnyEvent}})
	if err != nil {
		return nil, err
	}
	if p.index == nil { // without an index the whole log is read anyway, so collect every host's events
		err = m.readPlan(p)
		return m.events[host], err
	}

	var found []event.Event
	if err := m.selection.read(p, func(e event.Event) error {
		if memberOf(e) == host {
			found = append(found, e)
		}
		return nil
	}); err != nil {
		return nil, err
	}
	m.events[host] = found

	// To verify a machine that was removed or dropped, we need the policy revision under which its events were logged.
	// Only readAll finds that out.
	if slices.ContainsFunc(found, isDeparture) {
		err = m.readAll()
	}
	if errors.Is(err, ErrNeedsArchive) {
		return found, nil
	}
	return found, err
}

func isDeparture(e event.Event) bool {
	switch e.(type) {
	case *event.HostRemoved, *event.HostDropped:
		return true
	}
	return false
}

// readAll reads the events of every host.
func (m *membership) readAll() error {
	if m.all != nil {
		return nil
	}
	p, err := m.selection.planFor(summary.Lookup{Question: summary.Question{Until: beforeAnyEvent}, Hosts: true})
	if err != nil {
		return err
	}
	return m.readPlan(p)
}

func (m *membership) readPlan(p plan) error {
	events := map[statement.HostName][]event.Event{}
	all := summary.NewFollower(m.selection.chain)
	var newest uint64
	// undated holds the messages seen since the last PolicyAdopted event. When revision N is adopted next, they are
	// taken to have been logged under N-1. The last revision seen is not reliable, because a broker's index could omit
	// revisions.
	var undated []statement.Hash

	err := m.selection.read(p, func(e event.Event) error {
		if adopted, isPolicy := e.(*event.PolicyAdopted); isPolicy {
			for _, hash := range undated {
				m.loggedUnder[hash] = max(newest, adopted.Revision-1)
			}
			undated = nil
			newest = max(newest, adopted.Revision)
		} else if host := memberOf(e); host != "" {
			events[host] = append(events[host], e)
			if proof, isSigned := event.ProofOf(e); isSigned {
				undated = append(undated, proof.Hash())
			}
		} else {
			return nil
		}

		if removed, is := e.(*event.HostRemoved); is {
			m.tallies[summary.Body[statement.Removal](removed.Proof).Identity] = removed.Checks.Tally
		}
		all.Row(e)
		return nil
	})

	if err == nil {
		m.events = events
		m.all = all
	}
	return err
}

// between returns a host's enrolment and departure events for an inclusive range of indexes. The result starts with the
// host's last enrolment before that range.
func (m *membership) between(host statement.HostName, first, last uint64) ([]event.Event, error) {
	all, err := m.of(host)
	var found []event.Event
	for _, e := range all {
		if _, isEnrolment := e.(*event.HostEnrolled); isEnrolment && e.Head().Index < first {
			found = nil
		}
		if e.Head().Index <= last {
			found = append(found, e)
		}
	}
	return found, err
}

// providerKeys returns every change to an identity provider's keys, in order. It reads nothing if no revision had a
// provider.
func (s *Selection) providerKeys() (found []*event.ProviderKeysChanged, err error) {
	if !s.hadIssuer() {
		return nil, nil
	}
	p, err := s.planFor(summary.Lookup{Question: summary.Question{Until: beforeAnyEvent}, Keys: true})
	if err != nil {
		return nil, err
	}
	err = s.read(p, func(ev event.Event) error {
		if e, is := ev.(*event.ProviderKeysChanged); is {
			found = append(found, e)
		}
		return nil
	})
	return found, err
}

func (s *Selection) hadIssuer() bool {
	for doc := range s.chain.Versions(1, policy.TopicIssuers) {
		if len(doc.Issuers) > 0 {
			return true
		}
	}
	return false
}

// beforeAnyEvent is an Until that matches no event by time. A lookup with it returns only the events that it asks for
// explicitly, such as enrolments or keys.
const beforeAnyEvent statement.Time = 1
