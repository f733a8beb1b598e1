package ledger

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// recentEnds counts the tombstones of requests that were made within the time that a request can wait, in all and by
// person. When Forget deletes such a tombstone for room, some of its person's waiting requests become void.
func (s *Store) recentEnds() (all int, byPerson map[statement.Person]int) {
	now := s.Clock.Now()
	s.Ledger.RLock()
	defer s.Ledger.RUnlock()
	byPerson = map[statement.Person]int{}
	for _, t := range s.Ledger.Ended {
		if t.Span.Until > now && now.Sub(t.Span.Asked) < policy.MaxWindow {
			all++
			byPerson[t.Span.Person]++
		}
	}
	return all, byPerson
}

// EndsUsed returns how much of the table of tombstones recent ends fill, from 0 to 1.
func (s *Store) EndsUsed() float64 {
	recent, _ := s.recentEnds()
	return float64(recent) / float64(s.MaxEnds)
}

// Crowded warns when recent ends fill more than half of the table of tombstones.
func (s *Store) Crowded() []finding.Finding {
	recent, byPerson := s.recentEnds()
	if recent <= s.MaxEnds/2 {
		return nil
	}
	most := slices.MaxFunc(slices.Sorted(maps.Keys(byPerson)),
		func(a, b statement.Person) int { return byPerson[a] - byPerson[b] })
	found := finding.Finding{ID: "ends_crowded", Where: "tombstones", Kind: finding.Unfit,
		What: fmt.Sprintf("requests that ended early fill over half of the %d places here; most are %s's",
			s.MaxEnds, most),
		Next: "pim-ssh audit list --person " + string(most)}
	if most == "" {
		found.What = fmt.Sprintf("requests that ended early fill over half of the %d places here; brokers do not say whose", s.MaxEnds)
		found.Next = "upgrade the brokers; pim-ssh audit list shows who withdraws requests"
	}
	return []finding.Finding{found}
}
