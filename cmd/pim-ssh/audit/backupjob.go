package audit

import (
	"context"
	"errors"

	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// archiveInterval is how often the backup job adds to the archive. Each period stores a snapshot of the brokers' state,
// so daily periods would waste space.
const archiveInterval = 30 * statement.Day

// VerifyAndArchive is what the backup job does after the backup. It verifies the events on every broker, copies old
// ones to the archive if there is one, and checks that no file of the archive is missing. It signs nothing.
func VerifyAndArchive(ctx context.Context, c *cli.Connection) error {
	logs, err := Connect(ctx, c)
	if err != nil {
		return err
	}
	const withoutArchive = true // reading years of events every day would take too long
	err = logs.Verify(ctx, withoutArchive, func(r reader.Result) error { return printResult(c.Env, r) })
	return errors.Join(err, archiveOldEvents(ctx, c))
}

// archiveOldEvents copies old events to the archive, if the policy has one. The backup job calls it even if the audit
// log failed verification, for example because of a host's report. That is safe, because archiving verifies the events
// that it copies.
func archiveOldEvents(ctx context.Context, c *cli.Connection) error {
	settings := c.Policy().Archive
	if settings == nil {
		return nil
	}
	run, err := newArchiveRun(c, 0, false)
	if err != nil {
		return err
	}
	run.latest -= run.latest % statement.Time(min(settings.Keep, archiveInterval))
	if err := run.do(ctx, false); err != nil {
		return run.explain(err)
	}
	return run.explain(run.archive.CheckPresent(ctx))
}
