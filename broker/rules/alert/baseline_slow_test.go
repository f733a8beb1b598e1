//go:build slow

package alert

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The manual states these figures.
func TestFalseAlertRateForThousandUsersMatchesManual(t *testing.T) {
	start := statement.TimeOf(time.Date(2026, 10, 2, 0, 0, 0, 0, time.UTC))
	d := New(Difference)
	var grants, warnings, infos [3]int
	for _, e := range brokertest.NewCompany(t, 1, start, 90).Events {
		if d.Observe(e).Kind == "GrantOpened" {
			grants[min(2, (d.Now-start)/(30*day))]++
		}
	}
	byRule := map[policy.AlertRule][3]int{}
	for _, a := range d.Alerts {
		month := (a.At - start) / (30 * day)
		counts := byRule[a.Rule]
		if month > 2 || a.Rule == policy.EmergencyGrant || a.Rule == policy.Residue {
			continue
		}
		counts[month]++
		if a.Severity == policy.Info {
			infos[month]++
		} else {
			warnings[month]++
		}
		byRule[a.Rule] = counts
	}
	manual, _ := os.ReadFile("../../../packaging/doc/reference/alerts.md")
	for month := range grants {
		row := fmt.Sprintf("| %d | %d | %.1f | %.1f |\n", month+1, grants[month]/30, float64(warnings[month])/30,
			float64(infos[month])/30)
		if !strings.Contains(string(manual), row) {
			t.Errorf("the manual lacks %s by rule: %v", row, byRule)
		}
	}
}
