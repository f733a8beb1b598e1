package reader

import (
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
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

	found, isWhole, err := m.selection.outline(summary.Lookup{Host: host}, 0)
	if err != nil {
		return nil, err
	}
	if isWhole {
		m.follow(found)
		return m.events[host], nil
	}
	found = slices.DeleteFunc(found, func(e event.Event) bool { return memberOf(e) != host })
	m.events[host] = found

	// If a machine with this name was removed, dropped from its pool or given a new identity, read the events of all hosts. Verifying that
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
	switch e := e.(type) {
	case *event.HostRemoved, *event.HostDropped:
		return true
	case *event.HostEnrolled:
		return summary.TokenIn(e.Proof).Replaces != ""
	}
	return false
}

// readAll reads the events of every host.
func (m *membership) readAll() error {
	if m.all != nil {
		return nil
	}
	events, _, err := m.selection.outline(summary.Lookup{Hosts: true}, 0)
	if err == nil {
		m.follow(events)
	}
	return err
}

// follow fills in m from the events of every host, and the policy revisions between them.
func (m *membership) follow(events []event.Event) {
	clear(m.events)
	m.all = summary.NewFollower(m.selection.chain)
	var newest uint64
	// undated holds the messages for which we do not know yet which policy revision was in force. If the next
	// PolicyAdopted event is for revision N, the answer is N-1. Using the previous PolicyAdopted event would be
	// unreliable, because a broker's index could have omitted revisions since then.
	var undated []statement.Hash

	for _, e := range events {
		if adopted, isPolicy := e.(*event.PolicyAdopted); isPolicy {
			for _, hash := range undated {
				m.loggedUnder[hash] = max(newest, adopted.Revision-1)
			}
			undated = nil
			newest = max(newest, adopted.Revision)
		} else if host := memberOf(e); host != "" {
			m.events[host] = append(m.events[host], e)
			if proof, isSigned := event.ProofOf(e); isSigned {
				undated = append(undated, proof.Hash())
			}
		}

		if removed, is := e.(*event.HostRemoved); is {
			m.removals[summary.Body[statement.Removal](removed.Proof).Identity] = removed.Checks
		}
		m.all.Follow(e)
	}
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
func (s *Selection) providerKeys() ([]*event.ProviderKeysChanged, error) {
	if !s.hadIssuer() {
		return nil, nil
	}
	events, _, err := s.outline(summary.Lookup{Keys: true}, 0)
	return only[*event.ProviderKeysChanged](events), err
}

func (s *Selection) hadIssuer() bool {
	for doc := range s.chain.Versions(1, policy.TopicIssuers) {
		if len(doc.Issuers) > 0 {
			return true
		}
	}
	return false
}
