package alert

import (
	"fmt"
	"runtime"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement/signtest"
)

func allocationsOf(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

// The policy has so many ECDSA keys that parsing it outweighs the alert rules.
func TestAlertRulesParseEachRevisionOnce(t *testing.T) {
	r := newTestLog(t, func(doc *policy.Document) {
		entry := doc.People["alice"]
		for i := range 500 {
			entry.Keys = append(entry.Keys, signtest.Public(signtest.ECDSA(fmt.Sprint(i))))
		}
		doc.People["alice"] = entry
	})
	r.revise(func(doc *policy.Document) { doc.Expires = doc.Expires.Add(day) })
	r.detector.Observe(r.Events[0])

	revision := r.Events[1].(*event.PolicyAdopted)
	parsing := allocationsOf(func() { _, _ = policy.Parse(revision.Proof.Payload) })
	observing := allocationsOf(func() { r.detector.Observe(revision) })
	if got := r.detector.Document().Revision; got != 2 {
		t.Fatalf("the detector is at revision %d, want 2", got)
	}
	if observing > parsing*3/2 {
		t.Errorf("Observe made %d allocations, but parsing the revision once takes only %d", observing, parsing)
	}
}
