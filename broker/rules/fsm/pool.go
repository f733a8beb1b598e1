package fsm

import (
	"cmp"
	"fmt"
	"net/netip"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// A pool host can enrol several times. As long as its identity key is the same, it counts as the same host.
//
// The host enrols with a new token so that users can still verify the host after the identity provider rotates its
// keys. It enrols with its existing token to rejoin the pool after being dropped.

// EnrolsInPool reports whether a signed message is a host's enrolment in a pool, as opposed to an enrolment with an
// operator's token or any other message.
func EnrolsInPool(b statement.Body) bool {
	e, is := b.(statement.Enrolment)
	return is && bodyOf[statement.HostToken](e.Token).Pool != ""
}

func (s *State) returnsWithItsToken(e statement.Enrolment) bool {
	d, dropped := s.droppedHosts[e.Identity]
	return dropped && d.Token == e.Token.Hash()
}

// enrolInPool decides an enrolment that has passed checkToken.
func (t *transition) enrolInPool(e statement.Enrolment, name statement.PoolName, p statement.Proof) error {
	pool := t.chain.Current().Pools[name]
	if source, err := netip.ParseAddr(t.checks.Source); err != nil || !pool.HasAddress(source.Unmap()) {
		return broker.Refuse(broker.Denied, "pool-source-outside", name, fmt.Sprintf("%.50s", t.checks.Source))
	}
	if by, used := t.state.tokens[e.Token.Hash()]; used && !t.state.returnsWithItsToken(e) {
		return broker.Refuse(broker.Conflict, "token-used", by)
	}

	h, nameTaken := t.state.hosts.get(e.Host)
	by, identityTaken := t.state.identities[e.Identity]
	switch {
	case nameTaken && h.Identity == e.Identity && h.Pool == name:
		t.addEvent(&event.HostRenewed{Host: e.Host, Checks: t.checks, Proof: p})
	case nameTaken:
		return broker.Refuse(broker.Conflict, "pool-name-taken", e.Host)
	case identityTaken:
		return broker.Refuse(broker.Conflict, "host-identity-taken", by)
	case t.state.poolSizes[name] >= pool.Most:
		return broker.Refuse(broker.Conflict, "pool-full", name, pool.Most)
	case t.state.wasDropped(e.Host, e.Identity):
		t.addEvent(&event.HostRenewed{Host: e.Host, Returned: true, Checks: t.checks, Proof: p})
	default:
		t.addEvent(&event.HostEnrolled{Host: e.Host, Checks: t.checks, Proof: p})
	}
	return nil
}

// renewHost replaces a host's enrolment. The sequence numbers of its reports continue.
func (s *State) renewHost(e *event.HostRenewed) {
	var h EnrolledHost
	if d, dropped := s.droppedHosts[bodyOf[statement.Enrolment](e.Proof).Identity]; dropped {
		h = d.Host
		h.Token = d.Token
	} else if old, enrolled := s.hosts.get(e.Host); enrolled {
		h = *old
		s.deleteHost(old)
		delete(s.tokens, old.Token)
	} else {
		return
	}

	h.Enrolment = e.Proof
	h.FirstToken = cmp.Or(h.FirstToken, h.Token)
	s.putHost(&h)
}

// useTokens marks a host's enrolment token as used. If the host has renewed its enrolment, its original token is marked
// too.
func (s *State) useTokens(name statement.HostName, token, first statement.Hash) {
	s.tokens[token] = name
	s.tokens[cmp.Or(first, token)] = name
}

// putInPool sets h.Pool, and counts the host towards that pool's size. If the host had been dropped from the pool
// earlier, that record is deleted. Call it before storing the host.
func (s *State) putInPool(h *EnrolledHost, pool statement.PoolName) {
	if d, dropped := s.droppedHosts[h.Identity]; dropped {
		s.forgetDropped(d)
	}
	h.Pool = pool
	if pool != "" {
		s.poolSizes[pool]++
	}
}

// deleteHost removes a host from the enrolled hosts. The host's token remains marked as used.
func (s *State) deleteHost(h *EnrolledHost) {
	s.hosts.delete(h.Name)
	s.hostSums.Set(h.Name, nil)
	delete(s.identities, h.Identity)
	if h.Pool == "" {
		return
	}
	s.poolSizes[h.Pool]--
	if s.poolSizes[h.Pool] == 0 {
		delete(s.poolSizes, h.Pool)
	}
}
