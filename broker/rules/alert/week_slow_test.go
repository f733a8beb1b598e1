//go:build slow

package alert

import (
	"maps"
	"testing"
)

// Acknowledgements name alerts by their IDs, so a broker must raise the same ones as the brokers of 0.3.0 beside it.
// These counts were taken with the rules of that release.
func TestAlertsUnderOldRulesMatchThoseOfOlderBrokers(t *testing.T) {
	want := map[string]int{"warning host_finding": 1800, "warning unapproved_grant": 240, "warning new_network": 41,
		"warning policy_change": 1, "critical breakglass": 1}
	if got := newWeek(t, 6).count(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
