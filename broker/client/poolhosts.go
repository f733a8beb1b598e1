package client

import (
	"context"
	"maps"

	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file handles pool hosts, which are trusted less than other hosts: no operator signs their tokens, and anyone who
// can enrol in the pool can choose a host's address. So ssh looks up a pool host only by its name, never by its
// address. A pool host cannot take another host's name, and its labels come from the pool's entry in the current
// policy.
//
// If a pool host enrolled with an identity provider's token, the signature on that token is verified only once, before
// the host is saved. ssh must be able to use the saved hosts offline, and after the provider has rotated its keys.

// hasPoolToken reports whether h is a pool host that enrolled with the given token.
func (h Host) hasPoolToken(token statement.Proof) bool {
	return h.Token.Pool != "" && h.Enrolment.Token.Hash() == token.Hash()
}

// chainForNewHosts returns the policy chain, with the identity provider keys that are needed to verify pool hosts. It
// fetches keys only for enrolment tokens that this client has not verified before.
func (m *hostMerge) chainForNewHosts(ctx context.Context) (policy.Chain, error) {
	var signIns []statement.SignIn
	for _, o := range m.opened {
		enrolment, token := o.claim.Unverified()
		if token.Pool != "" && !token.SignIn.IsZero() && !m.known[token.Name].hasPoolToken(enrolment.Token) {
			signIns = append(signIns, token.SignIn)
		}
	}
	return m.client.ChainFor(ctx, signIns...)
}

// SignedBy names the operator or the pool that authorised the host's enrolment.
func (h Host) SignedBy() string {
	if h.Token.Pool != "" {
		return "pool " + string(h.Token.Pool)
	}
	return string(h.Token.Person)
}

// renewHint says how to fix a genuine host that is mistaken for one that was removed or left its pool.
const renewHint = "; if it is genuine, ask an operator to renew its token (on the host: pim-hostd enrol --pool --renew)"

// notePoolsListed runs after a full host list was merged. It stores the time of the newest pool enrolment in
// State.PoolsListed, so that unknown pool hosts that enrolled earlier are refused from now on. It does nothing if any
// host in the list was rejected.
func (m *hostMerge) notePoolsListed(verified hostsByName) {
	if len(verified) != len(m.opened) {
		return
	}
	for _, host := range verified {
		if host.Token.Pool != "" {
			m.state.PoolsListed = max(m.state.PoolsListed, min(host.Enrolment.Created, m.client.Clock()))
		}
	}
	for name, enrolled := range hoststore.LeftPool.All(m.store) {
		if enrolled.Add(maxTokenAhead) < m.state.PoolsListed {
			hoststore.LeftPool.Delete(m.store, name)
		}
	}
}

// addPoolHosts merges the pool hosts from a broker's answer into the known hosts.
func (m *hostMerge) addPoolHosts(hosts []shownHost) {
	if len(hosts) == 0 {
		return
	}
	others := maps.Clone(m.known)
	maps.DeleteFunc(others, func(_ statement.HostName, h Host) bool { return h.Token.Pool != "" })
	taken := limitsBy(others, false).names

	const ignored = "ignoring the enrolment of %s, listed by a broker: "
	for _, host := range hosts {
		name := host.Token.Name
		older, seen := m.known[name]
		_, isTaken := taken[string(name)]
		isKnown := seen && host.isSameMachine(older)
		switch {
		case isTaken:
			m.reject(ignored+"a host that an operator enrolled already uses that name; tell a steward", name)
			m.listed[name] = m.listed[name] || isKnown
		case isKnown:
			m.keepNewer(host)
		case seen && !host.isNewerThan(older), host.Enrolment.Created.Add(maxTokenAhead) < m.state.PoolsListed:
			m.reject(ignored+"it is older than hosts that you have already seen, so its machine may have left the pool"+renewHint, name)
		case host.Enrolment.Created <= hoststore.LeftPool.Get(m.store, name):
			m.reject(ignored+"you have seen its machine leave the pool"+renewHint, name)
		default:
			m.keepNewer(host)
		}
	}
}

// forgetDropped deletes the pool hosts that were removed, or that brokers no longer list, from the known hosts. The
// brokers need not prove that a host has left, because a lie would only make ssh refuse to connect to that host.
func (m *hostMerge) forgetDropped() {
	for name, host := range m.known {
		isGone := host.removal != nil || (m.covers(name) && !m.listed[name])
		if host.Token.Pool == "" || !isGone {
			continue
		}
		delete(m.known, name)
		if !m.shown.isWhole {
			// Save the host's enrolment time, so that this enrolment and older ones are refused from now on.
			//
			// Never refuse an enrolment from the last few minutes, though, because such a host may not have left. It
			// may have enrolled after the broker sent this answer, and a concurrent command may have saved it.
			hoststore.LeftPool.Put(m.store, name, min(host.Enrolment.Created, m.client.Clock().Add(-maxTokenAhead)))
		}
	}
}
