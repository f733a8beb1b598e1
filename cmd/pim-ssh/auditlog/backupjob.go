package auditlog

import (
	"context"
	"errors"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// archiveInterval is how often the backup job adds events to the archive. Each addition also stores a snapshot of the
// brokers' state, so adding events every day would waste space.
const archiveInterval = 30 * statement.Day

// VerifyAndArchive verifies the audit log on every broker. If the policy has an archive, it then copies old events
// there, and checks that none of the archive's files is missing. It signs nothing. The backup job calls it after
// writing the backup.
func VerifyAndArchive(ctx context.Context, c *cli.Connection) error {
	logs, err := Connect(ctx, c)
	if err != nil {
		return err
	}
	const withoutArchive = true // reading years of events every day would take too long
	err = logs.Verify(ctx, withoutArchive, func(r reader.Result) error { return PrintLogResult(c.Env, r) })
	return errors.Join(err, archiveOldEvents(ctx, c))
}

// archiveOldEvents copies old events to the archive, if the policy has an archive. It verifies the events that it
// copies. The backup job can therefore safely call it even if verifying the whole audit log failed, for example because
// of something that a host reported.
func archiveOldEvents(ctx context.Context, c *cli.Connection) error {
	settings := c.Policy().Archive
	if settings == nil {
		return nil
	}
	run, err := NewArchiveRun(c, 0, false)
	if err != nil {
		return err
	}
	run.latest -= run.latest % statement.Time(min(settings.Keep, archiveInterval))
	if err := run.Do(ctx, false); err != nil {
		return run.AddHint(err)
	}
	return run.AddHint(run.archive.CheckPresent(ctx))
}
