package sso

import (
	"context"
	"errors"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// cancelTimeout is how long brokers have to cancel a job's requests and grants.
const cancelTimeout = 20 * time.Second

// CancelOwnRequests cancels the requests and grants of this CI job, and deletes their keys. A request belongs to the
// job if it was made with the OIDC token from Job.SignIn. If the job took over an earlier request, the "resumed"
// argument identifies that request, which is cancelled too.
func CancelOwnRequests(ctx context.Context, c *cli.Connection, resumed broker.Stem) {
	own, _ := c.LastSignIn()
	isOwn := func(stem broker.Stem, s statement.SignIn) bool { return s == own.SignIn || stem == resumed }
	for _, stem := range cancelRequests(ctx, c, isOwn) {
		if err := c.Grants.Remove(stem); err != nil {
			c.Term.Warn("cannot delete the key for %s: %s", cli.ShortID(stem.Grant()), err)
		}
	}
}

// CancelJob cancels the requests and grants from all steps of the current CI job. It does nothing unless the saved
// login is known to belong to this job; see earlierStep.
func CancelJob(ctx context.Context, c *cli.Connection) {
	if last, isOwn := earlierStep(c); isOwn {
		cancelRequests(ctx, c, func(_ broker.Stem, s statement.SignIn) bool { return s.Salt == last.Salt })
	}
}

// cancelRequests cancels the requests and grants that isOwn selects, even after ctx has ended, and returns them. A
// failure is only a warning: the job's work is done, and its access expires anyway.
func cancelRequests(ctx context.Context, c *cli.Connection, isOwn func(broker.Stem, statement.SignIn) bool) (own []broker.Stem) {
	if s := c.SignedIn(); s != nil && c.Clock() >= s.Until { // the job's access has expired with its token
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()

	views, err := listRequests(ctx, c)
	for _, view := range views {
		request, _, invalid := statement.OpenAs[statement.Request](view.Dossier.Request)
		if invalid == nil && isOwn(view.Dossier.Stem(), request.SignIn) {
			own = append(own, view.Dossier.Stem())
			err = errors.Join(err, cancelRequest(ctx, c, view))
		}
	}
	if err != nil {
		c.Term.Warn("this job's requests and grants may stay open until they expire, unless an approver denies or "+
			"revokes them: %s", err)
	}
	return own
}

func listRequests(ctx context.Context, c *cli.Connection) ([]api.RequestView, error) {
	if err := c.Update(ctx); err != nil { // the policy may have changed during the job
		return nil, err
	}
	return c.Read(ctx, (*api.Client).AllOwnRequests)
}

func cancelRequest(ctx context.Context, c *cli.Connection, view api.RequestView) error {
	isPending := view.State == api.Pending
	if !isPending && (view.State != api.Approved || view.Dossier.Ended != nil) {
		return nil
	}
	return WithdrawOrEnd(ctx, c, view.Dossier.Stem(), isPending, "the CI job has ended")
}

// WithdrawOrEnd withdraws a pending request or ends its grant, even after ctx has ended. If the request is approved just before
// the withdrawal arrives, it ends the new grant.
func WithdrawOrEnd(ctx context.Context, c *cli.Connection, stem broker.Stem, isPending bool, reason string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	if isPending {
		_, err := c.End(ctx, statement.End{How: statement.Withdraw, Request: string(stem.Request()), Reason: reason})
		if err == nil {
			c.Term.Info("withdrew %s", cli.ShortID(stem.Request()))
		}
		if !isTooLate(err) {
			return err
		}
	}

	_, err := c.End(ctx, statement.End{How: statement.Return, Grant: string(stem.Grant()), Reason: reason})
	if err == nil && c.Command != "run" { // which adds nothing to the output of a command that worked
		c.Term.Info("returned %s, without waiting for its hosts to confirm", cli.ShortID(stem.Grant()))
	}
	if isTooLate(err) {
		return nil
	}
	return err
}

// isTooLate reports whether brokers refused a cancellation because the request is not pending, or has no live grant.
func isTooLate(err error) bool {
	kind := broker.KindOf(err)
	return kind == broker.Conflict || kind == broker.Expired || kind == broker.Missing
}
