//go:build slow

package reader

import (
	"reflect"
	"testing"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
)

// The brokers hide each report of a history in turn.
func TestGrantVerdictIsSameWhetherVerifiedAloneOrInBatch(t *testing.T) {
	s := newScenario(t, 1)
	a := auditorOf(t, s)
	incomplete := 0
	for _, hidden := range s.Events {
		nonce := claimedReport(hidden).Nonce
		if nonce == "" {
			continue
		}
		l := s.newLie()
		l.drop(func(e event.Event) bool { return claimedReport(e).Nonce == nonce })
		for i, e := range l.events {
			event.Stamp(e, uint64(i), e.Head().At)
		}
		a.serveFrom(l, 0, 1, 2)
		together := must(a.answer(Selection{}))
		apart := must(a.answer(Selection{groupReports: 1, NoCommands: true}))
		for i, g := range together.Grants {
			if got := apart.Grants[i]; !reflect.DeepEqual(got.Verdict, g.Verdict) {
				t.Errorf("without event %d, %s is\n%+v alone, but\n%+v in a group", hidden.Head().Index, g.ID, got.Verdict, g.Verdict)
			}
			if g.Verdict.State == verdict.Incomplete {
				incomplete++
			}
		}
	}
	if incomplete == 0 {
		t.Error("no hidden report was noticed")
	}
}
