package ledger

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

const (
	// MaxEnds is how many tombstones a host keeps.
	MaxEnds = 16_384
	// EndRetention is how long a tombstone and its dossier stay after the last possible window of their request.
	EndRetention = statement.Day

	expiryPause  = time.Hour // between two searches for tombstones that have expired
	forgetAtOnce = 1024      // tombstones in one call of Forget, so that it delays no end for long
	maxCarrying  = 2048      // extensions of one person that stay because they carry older sessions
)

// end is a tombstone that may be deleted.
type end struct {
	request statement.Hash
	span    broker.RequestSpan
}

// Forget deletes tombstones that have expired, with their dossiers. Beyond MaxEnds it also deletes those of the person
// who has most, so that nobody's ends displace another's. spool.Forgotten takes their place. Only the loop calls it,
// because only the loop knows which grants have something on the machine.
func (s *Store) Forget() {
	m := s.Clock.Moment()
	s.Ledger.RLock()
	crowded := len(s.Ledger.Ended) > s.MaxEnds
	s.Ledger.RUnlock()
	if !crowded && (m.Boot < s.nextExpiryAt || s.certain.time == 0) {
		return
	}
	s.Spool.Lock() // over both disk and ledger: no dossier may come in between
	defer s.Spool.Unlock()
	now := min(m.Now(), s.certain.time)
	ends := s.chooseEnds(now, crowded)
	if len(ends) < forgetAtOnce && m.Boot >= s.nextExpiryAt {
		s.nextExpiryAt = m.Boot + expiryPause
		if err := s.Spool.DropOldAside(now); err != nil {
			s.Log.Error("old files that were set aside stay on disk", "error", err)
		}
	}
	if len(ends) == 0 {
		return
	}
	requests := make([]statement.Hash, len(ends))
	s.forgotten.Expire(now)
	s.Ledger.Lock()
	for i, e := range ends {
		requests[i] = e.request
		// a broker that names a time in the future must not make requests void that are yet to come
		s.forgotten.Add(e.span.Before(max(m.Now(), s.Ledger.NewestTime)), now)
		delete(s.Ledger.Ended, e.request)
		delete(s.Ledger.Entries, broker.StemOf(e.request))
	}
	s.Ledger.Unlock()
	err := s.Spool.PutForgotten(s.forgotten)
	if err == nil {
		err = s.Spool.DropRequests(requests)
	}
	if err != nil {
		s.Log.Error("old ends stay on disk until the agent restarts", "error", err)
	}
	if crowded || len(ends) == forgetAtOnce {
		s.Wake.Set() // there may be more
	}
}

// chooseEnds returns the tombstones to delete next: expired ones. In a crowded table it takes those whose windows are
// over, or else the half of one person's that is over first.
func (s *Store) chooseEnds(now statement.Time, crowded bool) []end {
	overBy := now.Add(-EndRetention)
	if crowded {
		overBy = now
	}
	var chosen []end
	byPerson := map[statement.Person][]end{}
	for _, e := range s.Ledger.idleEnds() {
		if e.span.Until <= overBy {
			chosen = append(chosen, e)
		} else if crowded {
			byPerson[e.span.Person] = append(byPerson[e.span.Person], e)
		}
	}
	if len(chosen) == 0 && len(byPerson) > 0 {
		most := slices.MaxFunc(slices.Collect(maps.Values(byPerson)), func(a, b []end) int { return len(a) - len(b) })
		slices.SortFunc(most, func(a, b end) int { return cmp.Compare(a.span.Until, b.span.Until) })
		chosen = most[:(len(most)+1)/2]
	}
	return chosen[:min(len(chosen), forgetAtOnce)]
}

// idleEnds returns the tombstones of requests that the loop has no more work for.
func (l *Ledger) idleEnds() []end {
	busy := l.Busy()
	l.RLock()
	defer l.RUnlock()
	ends := make([]end, 0, len(l.Ended))
	for request, t := range l.Ended {
		e := l.Entries[broker.StemOf(request)]
		if e == nil || e.Ended != nil && !busy[e] && !e.Unreported {
			ends = append(ends, end{request, t.Span})
		}
	}
	return ends
}

// Busy returns the entries that must stay: those with something on the machine, and the extensions that carry what
// runs under them, lapsed ones included. Beyond maxCarrying of one person's, the later ones are left out: when they go,
// that person's oldest sessions end. Only the loop calls it.
func (l *Ledger) Busy() map[*Entry]bool {
	extensions := l.Extensions()
	l.RLock()
	defer l.RUnlock()
	busy := map[*Entry]bool{}
	var next []*Entry
	for _, e := range l.Entries {
		if e.Present {
			busy[e], next = true, append(next, e)
		}
	}
	carrying := map[statement.Person]int{}
	for i := 0; i < len(next); i++ {
		for _, e := range extensions[next[i].Grant.ID] {
			if !busy[e] && e.IsExtensionOf(next[i].Grant, l.Host) && carrying[e.Grant.Person] < maxCarrying {
				carrying[e.Grant.Person]++
				busy[e], next = true, append(next, e)
			}
		}
	}
	return busy
}
