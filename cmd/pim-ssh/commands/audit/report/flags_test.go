package report

import (
	"io"
	"strings"
	"testing"
	"time"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func envAt(now time.Time) *cli.Env {
	return &cli.Env{Now: func() time.Time { return now }, Term: term.New(io.Discard, io.Discard, term.Options{})}
}

func TestFlagsSelectReportPeriod(t *testing.T) {
	env := envAt(time.Date(2027, 1, 4, 9, 30, 0, 0, time.UTC))
	for _, c := range []struct {
		flags flags
		want  string
	}{
		{flags{}, "January 2027, 2027-01: --since 2027-01-01 --until 2027-02-01"},
		{flags{month: "2026-02"}, "February 2026, 2026-02: --since 2026-02-01 --until 2026-03-01"},
		{flags{quarter: "2026-q2"}, "Q2 2026, 2026-q2: --since 2026-04-01 --until 2026-07-01"},
		{flags{quarter: "2026-Q4", hosts: []string{"db1"}}, "Q4 2026, 2026-Q4-db1: --since 2026-10-01 --until 2027-01-01"},
		{flags{since: "2025-03-15", until: "2026-03-15"},
			"2025-03-15 to 2026-03-14, 2025-03-15-to-2026-03-14: --since 2025-03-15 --until 2026-03-15"},
		{flags{since: "7d"}, "2026-12-28 to 2027-01-04, 2026-12-28-to-2027-01-04: --since 2026-12-28T09:30:00Z"},
		{flags{since: "2027-01-01", until: "2027-12-31"}, "2027-01-01 to 2027-01-04,"},
		{flags{hosts: []string{strings.Repeat("a", 40), strings.Repeat("b", 40)}}, "January 2027, 2027-01-hosts-"},
		{flags{hosts: []string{"web1"}, labels: []string{"tier=db"}}, "cannot be combined"},
		{flags{quarter: "2026-Q0"}, "not a month or quarter"},
		{flags{quarter: "2026-Q5"}, "not a month or quarter"},
		{flags{month: "2027-02"}, "that has begun"},
		{flags{month: "2026-02", since: "7d"}, "give either"},
		{flags{until: "2026-03-15"}, "give either"},
		{flags{since: "2027-01-05"}, "in the future"},
		{flags{since: "2026-03-15", until: "2026-03-15"}, "must be later"},
		{flags{since: "March"}, "not a valid time"},
		{flags{hosts: []string{"tier=db"}}, "--host:"},
		{flags{labels: []string{"db"}}, "invalid label"},
	} {
		var got string
		if p, err := c.flags.period(env); err != nil {
			got = err.Error()
		} else {
			got = p.Name + ", " + p.file + ": " + (&page{period: p}).Period()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.flags, got, c.want)
		}
	}
}

func FuzzPeriodFlags(f *testing.F) {
	f.Add("2026-Q4", "", "")
	f.Add("", "2025-03-15", "7d")
	env := envAt(december)
	f.Fuzz(func(t *testing.T, month, since, until string) {
		p, err := flags{month: month, since: since, until: until}.period(env)
		if err == nil && (p.since <= 0 || p.since > env.Clock() || p.until <= p.since) {
			t.Errorf("accepted the period from %s until %s", p.since, p.until)
		}
	})
}
