package grants

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Crowded warns when recent ends fill half of the table of tombstones. At the limit Forget makes some of their
// person's waiting requests void. Older ends do not count: no request waits that long.
func (s *Store) Crowded() []Finding {
	now := s.Clock.Now()
	s.Ledger.RLock()
	defer s.Ledger.RUnlock()
	if len(s.Ledger.Ended) <= s.MaxEnds/2 {
		return nil
	}
	recent, byPerson := 0, map[statement.Person]int{}
	for _, t := range s.Ledger.Ended {
		if t.Span.Until > now && now.Sub(t.Span.Asked) < policy.MaxWindow {
			recent++
			byPerson[t.Span.Person]++
		}
	}
	if recent <= s.MaxEnds/2 {
		return nil
	}
	most := slices.MaxFunc(slices.Sorted(maps.Keys(byPerson)),
		func(a, b statement.Person) int { return byPerson[a] - byPerson[b] })
	found := Finding{ID: "ends_crowded", Where: "tombstones", Kind: Unfit,
		What: fmt.Sprintf("requests that ended early fill over half of the %d places here; most are %s's", s.MaxEnds, most),
		Next: "pim-ssh audit list --person " + string(most)}
	if most == "" {
		found.What = fmt.Sprintf("requests that ended early fill over half of the %d places here; brokers do not say "+
			"whose", s.MaxEnds)
		found.Next = "upgrade the brokers; pim-ssh audit list shows who withdraws requests"
	}
	return []Finding{found}
}
