package fsm

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// RemovedHost records a host that an operator has removed. It stays in the state for as long as the machine could still
// enrol with its old token, or start a session under a grant from before the removal. It is read-only.
type RemovedHost struct {
	Name    statement.HostName `json:"name"`  // another machine may have this name by now
	Index   uint64             `json:"index"` // index of the HostRemoved event
	At      statement.Time     `json:"at"`
	Until   statement.Time     `json:"until"` // this entry is kept at least until this time
	Token   statement.Hash     `json:"token"` // the token with which the host enrolled
	Removal statement.Proof    `json:"removal"`

	FirstToken statement.Hash `json:"first_token,omitzero"` // a renewed pool host's original token; see EnrolledHost

	// EnrolledAt is when the host enrolled (set from rules version 8 on). An operator's token for this host name is
	// refused if it was created before that time. A later token is meant for a replacement host.
	EnrolledAt statement.Time `json:"enrolled_at,omitzero"`

	Identity statement.Key `json:"-"` // decoded from the Removal field

}

// removedHostKept is the minimum time for which a signed removal is kept, so that users and the removed host can fetch
// it.
const removedHostKept = 30 * statement.Day

// removeHost decides whether an operator may remove a host.
func (t *transition) removeHost(r statement.Removal, p statement.Proof) error {
	if err := t.requireAdmin(broker.Refuse(broker.Denied, "removal-not-operator", r.Person), statement.Operator); err != nil {
		return err
	}
	switch h, enrolled := t.state.hosts.get(r.Name); {
	// A dropped host can be removed too, because it could otherwise rejoin its pool.
	case !enrolled && t.state.wasDropped(r.Name, r.Identity):
	case !enrolled:
		return broker.Refuse(broker.Missing, "removal-host-missing", r.Name)
	case h.Identity != r.Identity:
		return broker.Refuse(broker.Conflict, "removal-other-machine", r.Name)
	}

	if t.rules >= feature.OutdatedPinCheck && t.state.isAboutToPin(p) {
		return broker.Refuse(broker.Conflict, "removal-operator-leaving", r.Name, t.state.announced.Revision, t.state.announced.From)
	}

	removed := &event.HostRemoved{Host: r.Name, Person: r.Person, Proof: p}
	if t.rules >= feature.VerifiedHostRemovals {
		removed.Checks.Tally = t.checks.Tally
	}
	if t.rules >= feature.SilentHostRemovals {
		removed.Checks.Silent = t.checks.Silent
	}
	t.addEvent(removed)
	return nil
}

// CheckNotRemoved returns an error if the identity key belongs to a host that an operator has removed.
func (s *State) CheckNotRemoved(identity statement.Key) error {
	f, was := s.removedHosts[identity]
	if !was {
		return nil
	}
	return broker.Refuse(broker.Denied, "host-removed", f.Name, bodyOf[statement.Removal](f.Removal).Person, f.At)
}

// RemovedHost returns the removed host with this identity key, if the state still holds it.
func (s *State) RemovedHost(identity statement.Key) (RemovedHost, bool) {
	f, was := s.removedHosts[identity]
	if !was {
		return RemovedHost{}, false
	}
	return *f, true
}

// RemovedHosts iterates over the removed hosts that the state still holds, in order of removal. The iterator does the
// sorting, and stays valid after the state's lock is released.
func (s *State) RemovedHosts() iter.Seq[RemovedHost] {
	all := valuesOf(s.removedHosts)
	return func(yield func(RemovedHost) bool) {
		for _, f := range slices.SortedFunc(slices.Values(all), compareRemoved) {
			if !yield(*f) {
				return
			}
		}
	}
}

func compareRemoved(a, b *RemovedHost) int { return cmp.Compare(a.Index, b.Index) }

// removeHost applies a HostRemoved event. The host's name can be reused, but its identity key and token cannot.
func (s *State) removeHost(e *event.HostRemoved) {
	h, enrolled := s.hosts.get(e.Host)
	if !enrolled {
		s.removeDropped(e)
		return
	}

	token := bodyOf[statement.HostToken](bodyOf[statement.Enrolment](h.Enrolment).Token)
	until := max(e.At.Add(removedHostKept), min(token.Expires, token.NotAfter))
	// Keep the removal until every request that selects this host is over.
	//
	// Do not simplify this loop by calling RequestsAt. That method selects different requests, and the behaviour of a
	// released rules version must not change.
	for _, stem := range slices.Concat(s.byHost[e.Host], s.byLabel) {
		r := s.requests[stem]
		widest := r.widestScope(s.chain.Current())
		if r.Dossier.Ended != nil {
			widest.Reach = policy.Selector{Any: true}
		}
		if widest.Selects(h.Name, h.Labels) {
			until = max(until, r.lastMoment())
		}
	}

	s.deleteHost(h)
	// Delete the `pim-ssh sudo` requests that came from this host. They are stored with the host's name, which another
	// machine may now take over.
	maps.DeleteFunc(s.sudoRequests, func(_ statement.AskCode, a SudoRequest) bool { return a.Host == e.Host })

	removed := &RemovedHost{Name: e.Host, Index: e.Index, At: e.At, Until: until, Token: h.Token,
		FirstToken: h.FirstToken, Removal: e.Proof}
	if s.Rules() >= feature.VerifiedHostRemovals {
		removed.EnrolledAt = h.At
	}
	s.putRemovedHost(removed)
}

// putRemovedHost stores a removed host, and fills in the derived fields and indexes that snapshots omit.
func (s *State) putRemovedHost(f *RemovedHost) {
	f.Identity = bodyOf[statement.Removal](f.Removal).Identity
	s.removedSums.Set(f.Identity, f)
	s.removedHosts[f.Identity] = f
	s.useTokens(f.Name, f.Token, f.FirstToken)
	s.sweepAt = min(s.sweepAt, f.Until)
}

// dropRemovedHosts deletes the records of removed hosts that no longer need to be kept (see RemovedHost.Until).
func (s *State) dropRemovedHosts() {
	for identity, f := range s.removedHosts {
		if s.now > f.Until {
			delete(s.removedHosts, identity)
			s.removedSums.Set(identity, nil)
			delete(s.tokens, f.Token)
			delete(s.tokens, f.FirstToken)
			continue
		}
		s.sweepAt = min(s.sweepAt, f.Until)
	}
}
