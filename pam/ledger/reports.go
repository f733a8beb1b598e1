package ledger

import (
	"context"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/report"
)

// firstReportPause is how long reports wait after a broker could not take one. It is the time in which a host that
// has used up its rate at the brokers gets more.
const firstReportPause = time.Second

// postReports submits the reports in the spool while the stream is open.
func (f *Follower) postReports(ctx context.Context, submit func(context.Context, statement.Proof) error) {
	pause := firstReportPause
	for {
		taken := false
		err := f.Reports.Send(ctx, func(ctx context.Context, p statement.Proof) error {
			err := submit(ctx, p)
			taken = taken || err == nil
			return err
		})
		if err != nil && ctx.Err() == nil && !f.Reports.SeenRecently("reports wait", report.LogPause) {
			f.Log.Warn("reports wait", "error", err)
		}
		if pause = min(2*pause, lastPause); taken && err != nil {
			pause = firstReportPause
		}
		select {
		case <-ctx.Done():
			return
		case <-f.Reports.Waiting:
			pause = firstReportPause / 2
		case <-f.Clock.After(pause):
		}
	}
}
