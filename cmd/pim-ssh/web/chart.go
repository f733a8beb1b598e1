package web

import (
	"context"
	"time"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

const (
	chartDays   = 30
	chartHeight = 100 // of the tallest bar, as in overview.html
)

// chart counts the grants that started on each of the last days, in this computer's time zone.
type chart struct {
	Total, Most int
	Days        []chartDay
}

type chartDay struct {
	Date           string
	Grants, Height int
}

func readChart(ctx context.Context, c *cli.Connection) (chart, error) {
	if !c.Policy().Auditor(c.Person()) {
		return chart{}, nil
	}
	selection := &reader.Selection{Question: summary.Question{Since: c.Clock().Add(-(chartDays + 1) * statement.Day)}}
	if err := audit.OpenWith(ctx, c, selection); err != nil {
		return chart{}, err
	}
	all, err := selection.Grants()
	var starts []statement.Time
	for _, a := range all {
		if a.Kind == summary.ByGrant {
			starts = append(starts, a.From)
		}
	}
	return newChart(starts, c.Now()), err
}

func newChart(starts []statement.Time, now time.Time) (c chart) {
	byDate := map[string]int{}
	for _, at := range starts {
		byDate[at.Std().In(now.Location()).Format(time.DateOnly)]++
	}
	for ago := chartDays - 1; ago >= 0; ago-- {
		day := time.Date(now.Year(), now.Month(), now.Day()-ago, 12, 0, 0, 0, time.UTC)
		n := byDate[day.Format(time.DateOnly)]
		c.Days, c.Total, c.Most = append(c.Days, chartDay{Date: day.Format("Jan 2"), Grants: n}), c.Total+n, max(c.Most, n)
	}
	for i, day := range c.Days {
		if day.Grants > 0 {
			c.Days[i].Height = max(3, chartHeight*day.Grants/c.Most)
		}
	}
	return c
}
