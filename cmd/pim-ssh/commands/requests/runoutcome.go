package requests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// This file reads the host's reports when ssh's exit code, 255, does not say what happened.

// reportWait is how long a host's report may take to reach the brokers, and reportTimeout how long they have to answer.
const (
	reportWait    = 3 * time.Second
	reportTimeout = 10 * time.Second
)

// awaitReport returns the first report about the grant that pick selects. It returns false if none arrives in time.
func (r *commandRun) awaitReport(ctx context.Context, pick func([]statement.Report) int) (statement.Report, bool) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for giveUp := time.Now().Add(reportWait); ; {
		reports := reader.NewReports(r.c.Client).Of(r.filed).ReadActivity(ctx).Reports
		if i := pick(reports); i >= 0 {
			return reports[i], true
		}
		if time.Now().After(giveUp) || !backoff.Sleep(ctx, reportWait/6) {
			return statement.Report{}, false
		}
	}
}

// whyNoLogin tells a host's refusal from a failed connection, after which the approval can be used again.
func (r *commandRun) whyNoLogin(ctx context.Context) error {
	id := requestflow.CurrentID(r.filed)
	refusal, isRefused := r.awaitReport(ctx, func(reports []statement.Report) int {
		return slices.IndexFunc(reports, func(one statement.Report) bool { return one.What == statement.SessionRefused })
	})
	if isRefused {
		return cli.Denied("pim-ssh show "+id, "%s refused the login: %s", refusal.Host, refusal.Why)
	}
	hint := "repeat this command; to give up: pim-ssh cancel " + id
	if r.c.Clock() >= r.filed.Grant.Until {
		hint = "repeat this command, which needs a new approval, because its grant has expired"
	}
	return &broker.Error{Kind: broker.Unavailable, Hint: hint, Err: cli.ErrProviderDown,
		Msg: fmt.Sprintf("the command did not start: ssh could not log in, and %s has reported no refusal", r.target.Host.Token.Name)}
}

// endOfCommand returns the index of the report that the command's session has ended, or -1.
func endOfCommand(reports []statement.Report) int {
	start := slices.IndexFunc(reports, summary.IsApprovedRun)
	return slices.IndexFunc(reports, func(r statement.Report) bool {
		return start >= 0 && r.What == statement.SessionClosed && r.Session == reports[start].Session
	})
}

// howItEnded says what became of a command that may have run. A known status does not become the exit code, because the
// output that belongs to it may be lost.
func (r *commandRun) howItEnded(ctx context.Context) error {
	closed, isClosed := r.awaitReport(ctx, endOfCommand)
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	g := r.filed.Grant
	if again, err := r.c.Grant(ctx, string(g.ID)); err == nil {
		g = again.Grant
	}

	id := cli.ShortID(g.ID)
	phase := g.Phase(max(r.c.Clock(), closed.At))
	isOver := phase != broker.PhaseActive
	hint := "pim-ssh show " + id
	if !isOver {
		hint += "; to end its grant, which you must do before you run it again: pim-ssh cancel " + id
	}
	outcome := func(code broker.Code, format string, args ...any) error {
		return cli.WithCode(code, cli.Invalid(hint, format, args...))
	}
	ending := "expired"
	if phase != broker.PhaseLapsed {
		ending = "was " + cli.PlainState(string(phase))
	}

	status, hasStatus := closed.ExitStatus()
	const signalled = 128
	switch {
	case hasStatus && status == statement.ExitUnknown:
		return outcome("command-exited", "the command itself exited with 255")
	case hasStatus && (!isOver || status <= signalled):
		return outcome("command-exited", "the command has ended (%s), but its output may not have arrived", summary.ExitText(&status))
	case hasStatus: // the report does not say when, so something else may have sent the signal
		return outcome("command-stopped", "the command was stopped by signal %d, and its grant %s", status-signalled, ending)
	case isClosed && isOver:
		return outcome("command-stopped", "the command was stopped, because its grant %s", ending)
	case phase == broker.PhaseLapsed:
		return outcome("command-unknown", "the command may have run; its grant has expired, so it is not running now")
	}
	return outcome("command-unknown", "the command may have run, or may still be running")
}

// checkNotStarted looks for the command's start in the audit log, because a host that went back to a snapshot has
// forgotten it.
func (r *commandRun) checkNotStarted(ctx context.Context) error {
	activity := reader.NewReports(r.c.Client).Of(r.filed).ReadActivity(ctx)
	for _, report := range activity.Reports {
		if summary.IsApprovedRun(report) {
			r.mayHaveRun = true
			return fmt.Errorf("%s started the command at %s, and it runs only once", report.Host, r.c.Instant(report.At))
		}
	}
	for _, doubt := range activity.Verdict.Reasons {
		if doubt.Code == hostverify.ReportsMissing || doubt.Code == reader.ReportUnverified {
			return broker.Refusef(broker.Unavailable, "repeat this command", "cannot check whether the command has already run: %s", doubt.Text)
		}
	}
	return nil
}
