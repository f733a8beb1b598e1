package lint

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestLintWarnsIfAuditLogRetentionIsUnder30Days(t *testing.T) {
	for keep, want := range map[statement.Seconds]bool{30*statement.Day - 1: true, 30 * statement.Day: false} {
		d := withSSO(t)
		d.Archive = &policy.Archive{At: "/srv/archive", Keep: keep}
		if got := Risks(&d, 1).Error(); strings.Contains(got, "can make brokers delete") != want {
			t.Errorf("keep %d: got %q", keep, got)
		}
	}
}
