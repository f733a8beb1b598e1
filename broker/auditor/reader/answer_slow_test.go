//go:build slow

package reader

import (
	"testing"

	"pim-ssh/broker/rules/summary"
)

func TestAuditQueryDoesNotLookUpEachHostOfAnActiveGrant(t *testing.T) {
	h := newSignedHistory(t, 1, 10*fewHosts)
	h.passDays(1)
	h.open("alice")
	logs := h.serveAll(t, h.Events)
	lookups := 0
	index := logs[0].index
	logs[0].index = func(l summary.Lookup, from uint64) ([]uint64, error) {
		if l.Host != "" {
			lookups++
		}
		return index(l, from)
	}
	got, err := h.answer(t, Selection{Question: summary.Question{Since: h.began}}, logs)
	if err != nil || len(got.Verdict.Reasons) != len(h.hosts) || lookups > 8*fewHosts {
		t.Errorf("%d reasons after %d lookups: %v", len(got.Verdict.Reasons), lookups, err)
	}
}
