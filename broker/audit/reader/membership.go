package reader

import (
	"errors"
	"slices"

	"pim-ssh/broker"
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
	loggedUnder map[statement.Hash]uint64 // the policy revision in force when each enrolment or removal was logged
	// For each removed machine, what the brokers knew of its reports and its connection.
	removals map[statement.Key]broker.ProposerChecks
}

func newMembership(s *Selection) *membership {
	return &membership{selection: s, events: map[statement.HostName][]event.Event{}, loggedUnder: map[statement.Hash]uint64{},
		removals: map[statement.Key]broker.ProposerChecks{}}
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

	// If a machine with this name was removed, or dropped from its pool, read the events of all hosts. Verifying that
	// machine requires knowing which policy revision was in force at each of its events, and only readAll works that
	// out.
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
	// undated holds the messages for which we do not know yet which policy revision was in force. If the next
	// PolicyAdopted event is for revision N, the answer is N-1. Using the previous PolicyAdopted event would be
	// unreliable, because a broker's index could have omitted revisions since then.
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
			m.removals[summary.Body[statement.Removal](removed.Proof).Identity] = removed.Checks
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

// beforeAnyEvent is a time earlier than every event. Use it as a query's end time, so that the query returns only the
// events that it asks for explicitly, such as enrolments or keys.
const beforeAnyEvent statement.Time = 1
