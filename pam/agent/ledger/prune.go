package ledger

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// Limits bound how much state brokers can make a host keep. Reaching a limit can remove access, but never revives a
// grant that has ended.
type Limits struct {
	Tombstones int // how many records of ended requests to keep; see chooseEnds for which are deleted beyond that
	Dossiers   int // how many grant proofs to keep; beyond that, those that give no access are dropped
}

// DefaultLimits returns the limits for a real host. The number of grant proofs can exceed Limits.Dossiers, because
// proofs of active grants are never dropped, and brokers limit active grants only per user and not in total.
func DefaultLimits() Limits { return Limits{Tombstones: 16_384, Dossiers: 4096} }

const (
	// endRetention is how long the ledger keeps an ended request's tombstone and grant proof. It counts from the last
	// moment at which the request could have given access.
	endRetention = statement.Day
	expiryPause  = time.Hour // the interval between searches for expired tombstones
	forgetAtOnce = 1024      // most tombstones deleted per call of Prune, so that it does not hold up the loop
	maxCarrying  = 2048      // the most extensions per user that inUse protects from being deleted
)

// Prune deletes expired tombstones and keeps the ledger within its limits. It keeps the grants in onMachine, which are
// still set up on this host. Only the agent's loop knows those, so it alone calls Prune.
func (l *Ledger) Prune(onMachine []broker.Stem) {
	l.forgetEnds(onMachine)
	l.dropIdleDossiers(onMachine)
}

// idleEnd is a tombstone that may be deleted.
type idleEnd struct {
	request statement.Hash
	span    broker.RequestSpan
}

// forgetEnds deletes old records of ended requests (tombstones), and their grant proofs. It adds each deleted request's
// time span to l.forgotten, so that the request is still refused.
//
// If there are too many tombstones, it deletes recent ones too. It takes those from the user who has the most, so that
// one user cannot push out other users' tombstones.
func (l *Ledger) forgetEnds(onMachine []broker.Stem) {
	m := l.clock.Moment()
	l.mu.RLock()
	crowded := len(l.tombstones) > l.config.Limits.Tombstones
	l.mu.RUnlock()
	if !crowded && (m.Boot < l.nextExpiryAt || l.certain.time == 0) {
		return
	}

	l.saving.Lock() // no grant proof may be added between the updates of memory and disk
	defer l.saving.Unlock()
	now := min(m.Now(), l.certain.time)
	ends := chooseEnds(l.idleEnds(onMachine), now, crowded)
	if len(ends) < forgetAtOnce && m.Boot >= l.nextExpiryAt {
		l.nextExpiryAt = m.Boot + expiryPause
		if err := l.agentDir.DropOldAside(now); err != nil {
			l.log.Error("cannot delete old files from the aside directory", "error", err)
		}
	}
	if len(ends) == 0 {
		return
	}

	requests := make([]statement.Hash, len(ends))
	l.forgotten.Expire(now)
	l.mu.Lock()
	for i, e := range ends {
		requests[i] = e.request
		// The host refuses unknown requests within the spans in l.forgotten, so cut this span off at the present.
		// Otherwise a broker could block future requests, by reporting the end of a request that is dated in the
		// future.
		l.forgotten.Add(e.span.Before(max(m.Now(), l.newestTime)), now)
		delete(l.tombstones, e.request)
		delete(l.dossiers, broker.StemOf(e.request))
	}
	l.mu.Unlock()

	err := l.agentDir.PutForgotten(l.forgotten)
	l.logIfInvalid(err)
	if err == nil {
		l.agentDir.DropRequests(requests)
	}
	if crowded || len(ends) == forgetAtOnce {
		l.changed.Set() // there may be more to delete, so wake the agent's loop to call Prune again
	}
}

// chooseEnds picks which records of ended requests (tombstones) to delete next. Normally it picks those whose grants
// expired at least endRetention ago.
//
// If the ledger is over its limit (crowded), it picks those of all expired grants. If there are none, it finds the user
// with the most tombstones, and picks the half of them that expire first.
func chooseEnds(idle []idleEnd, now statement.Time, crowded bool) []idleEnd {
	overBy := now.Add(-endRetention)
	if crowded {
		overBy = now
	}

	var chosen []idleEnd
	byPerson := map[statement.Person][]idleEnd{}
	for _, e := range idle {
		if e.span.Until <= overBy {
			chosen = append(chosen, e)
		} else if crowded {
			byPerson[e.span.Person] = append(byPerson[e.span.Person], e)
		}
	}

	if len(chosen) == 0 && len(byPerson) > 0 {
		most := slices.MaxFunc(slices.Collect(maps.Values(byPerson)), func(a, b []idleEnd) int { return len(a) - len(b) })
		slices.SortFunc(most, func(a, b idleEnd) int { return cmp.Compare(a.span.Until, b.span.Until) })
		chosen = most[:(len(most)+1)/2]
	}
	return chosen[:min(len(chosen), forgetAtOnce)]
}

// idleEnds returns the tombstones that may be deleted. It omits those whose grant is still in use on this host, or
// whose end has not been reported yet.
func (l *Ledger) idleEnds(onMachine []broker.Stem) []idleEnd {
	l.mu.RLock()
	defer l.mu.RUnlock()
	inUse := l.inUse(onMachine)
	ends := make([]idleEnd, 0, len(l.tombstones))
	for request, t := range l.tombstones {
		h := l.dossiers[broker.StemOf(request)]
		if h == nil || (h.grant.Tombstone != nil && !inUse[h.grant.Stem] && !h.grant.Unreported) {
			ends = append(ends, idleEnd{request, t.Span})
		}
	}
	return ends
}

// inUse returns the grants that must not be deleted: those that are set up on this host, and the extensions that keep
// their sessions running. Expired extensions count too, because they link a grant to its later extensions. The caller
// holds mu.
//
// At most maxCarrying extensions per user are protected. If any beyond that are deleted, that user's oldest sessions
// end.
func (l *Ledger) inUse(onMachine []broker.Stem) map[broker.Stem]bool {
	extensions := l.extensions()
	inUse := map[broker.Stem]bool{}
	var next []*heldDossier
	for _, stem := range onMachine {
		if h := l.dossiers[stem]; h != nil {
			inUse[stem] = true
			next = append(next, h)
		}
	}

	carrying := map[statement.Person]int{}
	for i := 0; i < len(next); i++ {
		for _, stem := range extensions[next[i].grant.ID] {
			h := l.dossiers[stem]
			if !inUse[stem] && h.grant.IsExtensionOf(next[i].grant.Grant, l.host) && carrying[h.grant.Person] < maxCarrying {
				carrying[h.grant.Person]++
				inUse[stem] = true
				next = append(next, h)
			}
		}
	}
	return inUse
}

// dropIdleDossiers drops grant proofs above the limit, but only those that give no access on this host. It keeps their
// tombstones.
func (l *Ledger) dropIdleDossiers(onMachine []broker.Stem) {
	l.mu.RLock()
	crowded := len(l.dossiers) > l.config.Limits.Dossiers
	l.mu.RUnlock()
	if !crowded {
		return
	}

	l.saving.Lock()
	defer l.saving.Unlock()
	for _, stem := range l.surplusDossiers(onMachine) {
		l.mu.Lock()
		delete(l.dossiers, stem)
		l.mu.Unlock()
		l.agentDir.DropDossier(stem)
	}
}

// surplusDossiers chooses the grant proofs to drop: first those of grants that have ended, then those that are invalid
// or for other hosts, and last those that wait for an identity provider's keys.
func (l *Ledger) surplusDossiers(onMachine []broker.Stem) []broker.Stem {
	l.mu.RLock()
	defer l.mu.RUnlock()

	inUse := l.inUse(onMachine)
	var ended, useless, waiting []broker.Stem
	for _, stem := range lists.SortedKeys(l.dossiers) {
		switch h := l.dossiers[stem]; {
		case inUse[stem]:
		case h.grant.Tombstone != nil:
			ended = append(ended, stem)
		case h.grant.awaits != "":
			waiting = append(waiting, stem)
		case h.grant.Refused != nil || hostverify.CheckHost(h.grant.Grant, l.host) != nil:
			useless = append(useless, stem)
		}
	}

	idle := slices.Concat(ended, useless, waiting)
	return idle[:min(len(idle), max(0, len(l.dossiers)-l.config.Limits.Dossiers))]
}
