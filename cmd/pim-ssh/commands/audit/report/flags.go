package report

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// flags choose the report's period and hosts.
type flags struct {
	month, quarter, since, until string
	hosts, labels                []string
}

// period validates the flags, and returns an empty report for them.
func (f flags) period(env *cli.Env) (*period, error) {
	p, err := f.dates(env)
	if err != nil || len(f.hosts)+len(f.labels) == 0 {
		return p, err
	}

	if len(f.hosts) > 0 && len(f.labels) > 0 {
		return nil, cli.Usage("name all the hosts, or make two reports", "--host and --label cannot be combined")
	}
	p.Scope = &scope{}
	for _, typed := range f.hosts {
		name, err := statement.ParseHostName(typed)
		if err != nil {
			return nil, cli.Usage("use names as shown by pim-ssh host list, or --label tier=db", "--host: %v", err)
		}
		p.Scope.wanted.Names = lists.AppendNew(p.Scope.wanted.Names, name)
	}
	p.Scope.wanted.Labels, err = cli.ParseLabels(f.labels)
	p.file += "-" + fileNameFor(slices.Concat(f.hosts, f.labels))
	return p, err
}

// fileNameFor returns a part of a file name that differs for each choice of hosts.
func fileNameFor(typed []string) string {
	name := strings.Join(typed, "+")
	if len(name) > 60 {
		return fmt.Sprintf("hosts-%.4x", sha256.Sum256([]byte(name)))
	}
	return name
}

func (f flags) dates(env *cli.Env) (*period, error) {
	now := env.Clock()
	calendar := cmp.Or(f.month, f.quarter)
	switch {
	case f.month != "" && f.quarter != "":
		return nil, cli.Usage("pim-ssh audit report --quarter "+f.quarter, "--month and --quarter cannot be combined")
	case f.since == "" && f.until == "":
		name := cmp.Or(calendar, now.Std().Format("2006-01"))
		p := parsePeriod(name)
		if p == nil || p.since > now || p.since <= 0 {
			return nil, cli.Usage("--month 2026-12, or --quarter 2026-Q4", "%q is not a month or quarter that has begun", name)
		}
		p.file = name
		return p, nil
	case calendar != "" || f.since == "":
		return nil, cli.Usage("pim-ssh audit report --since 2025-12-15 --until 2026-12-15",
			"give either --month, --quarter, or --since with an optional --until")
	}

	s, err := auditlog.SelectionFlags{Since: f.since, Until: f.until}.Selection(env)
	if err != nil {
		return nil, err
	}
	if s.Since > now {
		return nil, cli.Usage("use an earlier --since; dates are in UTC", "--since %s is in the future", f.since)
	}
	first := s.Since.Std().Format(time.DateOnly)
	last := min(cmp.Or(s.Until, broker.Never)-1, now).Std().Format(time.DateOnly)
	// Without --until, allow for brokers whose clocks are ahead of this computer's.
	p := newPeriod(first+" to "+last, s.Since, cmp.Or(s.Until, now.Add(statement.Day)))
	p.file = first + "-to-" + last
	return p, nil
}

// parsePeriod reads 2026-12 or 2026-Q4. It returns nil for anything else.
func parsePeriod(text string) *period {
	if start, err := time.Parse("2006-01", text); err == nil {
		return calendarPeriod(start.Format("January 2006"), start, 1)
	}
	parsed, err := time.Parse("2006-Q1", strings.ToUpper(text)) // the layout's "1" parses the quarter's number as a month
	quarter := int(parsed.Month())
	if err != nil || quarter > 4 {
		return nil
	}
	return calendarPeriod(parsed.Format("Q1 2006"), parsed.AddDate(0, 2*(quarter-1), 0), 3)
}

func calendarPeriod(name string, start time.Time, months int) *period {
	return newPeriod(name, statement.TimeOf(start), statement.TimeOf(start.AddDate(0, months, 0)))
}
