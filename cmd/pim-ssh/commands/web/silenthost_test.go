package web

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/layout"
)

func TestWebUIMarksModeOfOfflineHostAsLastReported(t *testing.T) {
	const reported = statement.Time(1_800_000_000)
	now := reported.Add(3 * statement.Day)
	for _, isFresh := range []bool{true, false} {
		row := newHostRow(hostview.Host{Name: "db1", Mode: statement.Enforcing, ReportedAt: reported, Fresh: isFresh}, now)
		body, err := layout.Render(templates, "hosts", struct {
			layout.List[hostRow]
			At       statement.Time
			Oversees bool
		}{layout.NewList("hosts", nil, []hostRow{row}, func(hostRow) string { return "" }), now, true})
		_, rest, _ := strings.Cut(string(body), "as last reported")
		if err != nil || strings.Contains(rest, reported.String()) == isFresh {
			t.Errorf("fresh: %t: %v\n%s", isFresh, err, body)
		}
	}
}
