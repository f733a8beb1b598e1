package reader

import (
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// This file finds the keys that the policy does not list, for those who check the statements of a Selection.

// enrolment returns the latest enrolment under a host's name before an event.
func (s *Selection) enrolment(host statement.HostName, before uint64) (*event.HostEnrolled, error) {
	if s.enrolled[host] == nil {
		found := map[statement.HostName][]*event.HostEnrolled{}
		p, err := s.planFor(summary.Lookup{Question: summary.Question{Host: host, Until: never}})
		if err == nil {
			err = s.read(p, func(ev event.Event) error {
				if e, is := ev.(*event.HostEnrolled); is && (p.index == nil || e.Host == host) {
					found[e.Host] = append(found[e.Host], e)
				}
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
		maps.Copy(found, s.enrolled)
		s.enrolled = found
	}
	for _, e := range slices.Backward(s.enrolled[host]) {
		if e.Index < before {
			return e, nil
		}
	}
	return nil, broker.Refusef(broker.Missing, "pim-ssh audit verify", "the audit log has no enrolment of %s before event %d", host, before)
}

// providerKeys returns every change of a provider's keys, in order. It reads nothing if no policy ever had an issuer.
func (s *Selection) providerKeys() (found []*event.ProviderKeysChanged, err error) {
	if !s.hadIssuer() {
		return nil, nil
	}
	p, err := s.planFor(summary.Lookup{Question: summary.Question{Until: never}, Keys: true})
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
	for revision := s.chain.Ref().Revision; revision > 0; revision-- {
		if doc, _ := s.chain.At(revision); len(doc.Issuers) > 0 {
			return true
		}
	}
	return false
}

// never ends a period that has no event.
const never statement.Time = 1
