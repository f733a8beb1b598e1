package report

import (
	"fmt"
	"testing"
)

func TestAReportCoversAMonthOrAQuarter(t *testing.T) {
	for text, want := range map[string]string{
		"2026-02": "February 2026: --since 2026-02 --until 2026-03, 28 days",
		"2024-Q1": "Q1 2024: --since 2024-01 --until 2024-04, 91 days",
		"2026-q2": "Q2 2026: --since 2026-04 --until 2026-07, 91 days",
		"2026-Q4": "Q4 2026: --since 2026-10 --until 2027-01, 92 days",
		"2026-Q0": "",
		"2026-Q5": "",
		"Q4":      "",
	} {
		got := ""
		if m := parsePeriod(text); m != nil {
			got = fmt.Sprintf("%s: %s, %d days", m.Name, (&page{period: m}).Period(), len(m.dayBars(nil)))
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzParseMonths(f *testing.F) {
	f.Add("2026-Q4")
	f.Add("2026-12")
	f.Fuzz(func(t *testing.T, text string) {
		if m := parsePeriod(text); m != nil && (len(m.unapprovedByDay) < 28 || len(m.unapprovedByDay) > 92) {
			t.Errorf("%q has %d days", text, len(m.unapprovedByDay))
		}
	})
}
