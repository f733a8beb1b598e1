//go:build root

package report

import "testing"

func TestRepeatedRefusalsAreDeduplicatedPerGrant(t *testing.T) {
	l := &newReportingHost(t).refusals
	if !l.allow("root", "a", "no") || !l.allow("root", "b", "no") {
		t.Error("the first refusal under a grant is not reported")
	}
	if l.allow("root", "a", "no") || l.allow("root", "", "no") {
		t.Error("a repeat is reported")
	}
}
