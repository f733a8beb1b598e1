package users

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/userview"
)

const (
	usePeriod   = 90 * statement.Day // how far back user show looks for a key's last use
	readingTime = 10 * time.Second   // how long it waits for the audit log
)

// describeKeys says when each of a user's keys was added, and when it last signed something in the audit log.
func describeKeys(ctx context.Context, c *cli.Connection, d userview.Description) (lines []string) {
	ctx, cancel := context.WithTimeout(ctx, readingTime)
	defer cancel()

	used := map[statement.Key]statement.Time{}
	events := reader.Selection{Person: d.User, Since: c.Clock().Add(-usePeriod)}
	err := auditlog.OpenWith(ctx, c, &events)
	if err == nil {
		var checked verdict.Verdict
		checked, err = events.EachVerified(ctx, func(e event.Event, row summary.Event) error {
			proof, _ := event.ProofOf(e)
			if opened, err := statement.Open(proof); err == nil {
				used[opened.Signers[0].Key] = row.At
			}
			return nil
		})
		if checked.State != verdict.Incomplete {
			err = cmp.Or(err, auditlog.VerdictError(checked, false))
		}
	}

	for _, key := range d.Keys {
		revision := c.Chain().FirstListed(key)
		added := fmt.Sprintf("  added in revision %d", revision)
		if at := events.Fleet().Adopted[revision]; err == nil && at != 0 {
			added += " at " + c.Instant(at)
		}
		lines = append(lines, key.Fingerprint(), added)
		if err == nil && used[key] != 0 {
			lines = append(lines, "  last used "+c.Time(used[key]))
		} else if err == nil {
			lines = append(lines, "  no use found in "+usePeriod.Text())
		}
	}
	if err != nil {
		return append(lines, "dates and uses are unknown: "+cli.Cause(err).Error())
	}
	return append(lines, "(logins and policy signatures do not count as use)")
}
