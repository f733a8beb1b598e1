package model

import "slices"

// World holds every message that was ever signed. A compromised broker cannot forge a message, but it can put any of
// these into a grant proof.
type World struct {
	Published Published // every key that the host may have fetched from an identity provider
	messages  []*message
}

// Add records a signed message of any kind, valid or not.
func (w *World) Add(s Signed) {
	for _, signature := range s.Signatures {
		m := decode(Signed{s.Payload, []Signature{signature}, s.TokenSigner})
		same := func(o *message) bool { return o.hash == m.hash && o.signature == signature }
		if !slices.ContainsFunc(w.messages, same) {
			w.messages = append(w.messages, m)
		}
	}
}

// MayStart searches for a grant that allows the login or sudo run u to start now. If several grants do, it returns the
// grant that lasts longest on this host.
func (v *HostView) MayStart(u Use, now Now) (best Grant, until Time, why Reason) {
	if why := v.mayStartAnything(); why != OK {
		return Grant{}, 0, why
	}

	why = NoGrant
	usable := filter(v.world.messages, func(m *message) bool { return !v.isBlocked(m) })
	for _, m := range v.world.messages {
		if m.Kind != "request" || (u.Grant != "" && u.Grant != m.grantID) {
			continue
		}
		grants, refused := v.grantsOf(v.chain, m, usable)
		if v.isBlocked(m) {
			grants = nil
			refused = KeyBlocked
		}
		if refused != OK {
			why = refused
		}

		for _, g := range grants {
			g = v.withKey(g, u.Key, usable)
			end, refused := g.On(v.host, now.Wall)
			switch {
			case refused != OK:
				why = refused
			case g.allowsOnHost(u) != OK:
				why = g.allowsOnHost(u)
			case v.isOffline(g.Rights, now):
				why = TooLongOffline
			case end > until:
				best = g
				until = end
			}
		}
	}

	if until == 0 {
		return Grant{}, 0, why
	}
	return best, until, OK
}

// allowsOnHost is like Allows, but adds a check that only hosts make. The check applies to SSO users whom the policy
// does not list. If such a user's personal account is in the policy's listed_keys_only.except list, the user is treated
// as having no personal account.
func (g Grant) allowsOnHost(u Use) Reason {
	_, listed := g.request.policy.People[g.Person]
	if only := g.request.policy.ListedKeysOnly; !listed && only != nil && hasAccount(only.Except, g.Account) {
		g.Account = ""
	}
	return g.Allows(u)
}

// MayLast returns the wall-clock time until which a session under a grant may run, or zero if it must already have
// ended. Sessions are not ended by a block, a lost connection or an expired policy.
func (v *HostView) MayLast(grantID string, u Use) (until Time) {
	if v.removed {
		return 0
	}
	for _, g := range v.windows(v.chain, grantID, u) {
		until = max(until, g.Until)
	}
	for _, m := range v.world.messages {
		if m.Kind == "request" && m.Extends == grantID && v.continues(m, u) {
			until = max(until, v.MayLast(m.grantID, u))
		}
	}
	return until
}

// continues reports whether a session that began under one grant may keep running under an extension of that grant.
// Both must have the same holder and role, and there must be no gap between their windows. Neither may be for a
// command. These conditions may be met under the current policy revision or under any earlier revision.
func (v *HostView) continues(extension *message, u Use) bool {
	for n := len(v.chain); n > 0; n-- {
		for _, first := range v.windows(v.chain[:n], extension.Extends, u) {
			for _, next := range v.windows(v.chain[:n], extension.grantID, u) {
				if next.Role == first.Role && next.request.hasSameHolder(first.request) && next.From <= first.Until &&
					first.Command == "" && next.Command == "" {
					return true
				}
			}
		}
	}
	return false
}

// hasSameHolder reports whether two requests come from the same user or CI job. For keys that the policy lists, it
// compares names. For other keys, it compares the signing keys too. Many CI jobs share one name, so one job could
// otherwise extend another job's grant.
func (r request) hasSameHolder(other request) bool {
	return r.Person == other.Person && r.by.listed == other.by.listed &&
		(r.by.listed || r.signature.Key == other.signature.Key)
}

// windows returns the grants with the given ID that allow the session u on this host. One ID can yield several grants,
// because brokers choose which approvals to show, and each choice may give a different window. Each result's Until
// field is set to the time at which the grant ends on this host.
func (v *HostView) windows(c Chain, grantID string, u Use) (found []Grant) {
	for _, m := range filter(v.world.messages, func(m *message) bool { return m.grantID == grantID }) {
		grants, _ := v.grantsOf(c, m, v.world.messages)
		for _, g := range grants {
			g.Keys = []string{u.Key} // the key matters only when a session starts
			if end, why := g.endOn(v.host); why == OK && g.allowsOnHost(u) == OK {
				g.Until = end
				found = append(found, g)
			}
		}
	}
	return found
}

// grantsOf returns every grant that brokers could build from the request m by choosing which decisions to show. If the
// role needs two approvals, for example, it tries every pair of decisions. Larger sets need not be tried, because an
// extra decision can only take access away.
func (v *HostView) grantsOf(c Chain, m *message, usable []*message) (grants []Grant, why Reason) {
	if v.ended[m.grantID] {
		return nil, Ended
	}
	r, why := c.checkRequest(m, v.world.Published)
	if why != OK {
		return nil, why
	}

	why = NoQuorum
	decisions := filter(usable, func(d *message) bool { return d.Request == m.hash && c.checkDecision(r, d) == OK })
	for _, chosen := range choose(len(r.seats()), decisions) {
		if g, refused := c.grant(r, chosen, v.world.Published); refused == OK {
			grants = append(grants, g)
		} else {
			why = refused
		}
	}

	if len(grants) == 0 {
		return nil, why
	}
	return grants, OK
}

// withKey adds a key to a grant if the holder has signed a certificate request for that key. If there are several such
// requests, it uses the oldest.
func (v *HostView) withKey(g Grant, key string, usable []*message) Grant {
	best := g
	for _, m := range usable {
		if m.Grant == g.ID && m.Key == key {
			more, why := v.chain.addKey(g, m)
			if why == OK && (!slices.Contains(best.Keys, key) || more.newest < best.newest) {
				best = more
			}
		}
	}
	return best
}

// choose returns every set of n messages.
func choose(n int, from []*message) (sets [][]*message) {
	if n == 0 {
		return [][]*message{nil}
	}
	for i, first := range from {
		for _, rest := range choose(n-1, from[i+1:]) {
			sets = append(sets, append(rest, first))
		}
	}
	return sets
}
