package requestflow

import (
	"context"
	"crypto"
	"errors"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

// A submission is a request that a command follows until it is granted. Its methods join the steps of submit.go with the
// prompts and messages that belong to them.
type submission struct {
	client.Request
	draft   Draft         // empty if the user chose to resume a request
	private crypto.Signer // the key that the request names, or nil if this computer does not have it
	timeout time.Duration // how long to wait for a decision

	isResumed  bool // an earlier command made the request
	wasDecided bool // it had been decided when it was resumed
}

// begin resumes the earlier request if there is one. Otherwise it gets the SSO session and the TOTP code that the draft
// needs, and submits it. It prints the request in both cases.
func (s *submission) begin(ctx context.Context, c *cli.Connection, earlier *client.Request, submit submitFunc) (err error) {
	if earlier != nil {
		return s.resume(c, *earlier)
	}

	body := &s.draft
	if err := checkBudget(ctx, c, *body); err != nil {
		return err
	}
	if err := SignInToRequest(ctx, c, body); err != nil {
		return err
	}
	WarnOfEligibilityEnd(c, body.Role)
	if s.timeout, err = body.flags.LongestWait(body.Expires.Sub(body.Created)); err != nil {
		return err
	}
	if body.Code, err = totpcode.ForRequest(ctx, c, body.flags.Code, body.Request); err != nil {
		return err
	}
	if s.Request, s.private, err = submit(ctx, c, *body); err != nil {
		return s.resumeAfterConflict(ctx, c, err)
	}

	// For a scheduled request, ask the brokers when it expires, so that the JSON output is right. That can be earlier
	// than the expiry time that we signed, because the request also expires when the requested period of access is
	// over.
	if s.At != 0 && c.JSON() {
		if filed, err := c.Find(ctx, string(s.ID())); err == nil {
			s.Expires = filed.Expires
		}
	}
	if err := printRequest(c, s.Request); err != nil {
		return err
	}
	printOwnAccountNotes(c, s.Request)
	hostview.PrintUnready(ctx, c, s.ID())
	return nil
}

// resume continues with a request that was made earlier, and prints it.
func (s *submission) resume(c *cli.Connection, r client.Request) (err error) {
	s.Request = r
	s.isResumed = true
	outcome := "is still pending"
	if r.State(c.Clock()) != api.Pending {
		outcome = "has been decided"
		s.wasDecided = true
		s.Needs = nil
	}
	c.Term.Info("you made the same request %s ago, for %s; it %s",
		cli.RoughDuration(c.Clock().Sub(r.Created)), r.Duration.Text(), outcome)
	if s.timeout, err = s.draft.flags.remainingWait(c, s.Request); err != nil {
		return err
	}
	if err := printRequest(c, s.Request); err != nil {
		return err
	}
	s.private, err = c.Grants.SavedKey(r.Dossier.Stem())
	return err
}

// resumeAfterConflict returns err, unless that is a conflict and the same request has been submitted from another
// terminal in the meantime. Then it resumes that request.
func (s *submission) resumeAfterConflict(ctx context.Context, c *cli.Connection, err error) error {
	if broker.KindOf(err) == broker.Conflict && !s.isResumed {
		if same, _ := grants.FindPending(ctx, c, s.draft.IsSame); same != nil {
			return s.resume(c, *same)
		}
	}
	return err
}

// awaitGrant waits until the request is granted. If it was denied, was withdrawn or has expired, the error suggests the
// command that requests the access again.
func (s *submission) awaitGrant(ctx context.Context, c *cli.Connection) error {
	granted, err := AwaitDecision(ctx, c, s.Request, s.timeout)
	if err == nil {
		s.Request = granted
		ForgetTimeout(c, s.ID())
		return nil
	}

	switch broker.KindOf(err) {
	case broker.Denied, broker.Conflict, broker.Expired:
		err = cli.WithHint(err, RequestCommandLine(s.Request))
		ForgetTimeout(c, s.ID())
	}
	if err := s.resumeAfterConflict(ctx, c, err); err != nil {
		return err
	}
	return s.awaitGrant(ctx, c)
}

// finishOrKeep waits for the grant, and finishes. After a timeout, Ctrl-C or a broker outage, the request can still be
// granted. In those cases it saves what a later command needs to fetch the certificate, and tells the user how to continue.
func (s *submission) finishOrKeep(ctx context.Context, c *cli.Connection) error {
	err := s.awaitGrant(ctx, c)
	switch {
	case err == nil:
		return s.finish(ctx, c)
	case errors.As(err, new(*cli.TimedOut)):
		RememberTimeout(c, s.Request)
	case !errors.Is(err, cli.ErrInterrupted) && broker.KindOf(err) != broker.Unavailable:
		return err
	}
	// Stdout is nil when ssh runs this program. Skip the warning then, because ssh exits on Ctrl-C and the text would
	// land after the shell's next prompt.
	if c.Stdout != nil {
		warnStillOpen(c, s.Request)
	}
	return errors.Join(err, s.saveKey(c))
}

// finish collects the certificate of a granted request, and prints the grant.
func (s *submission) finish(ctx context.Context, c *cli.Connection) error {
	if s.Admin != "" {
		return printAdminGrant(c, s.Request)
	}
	_, where, err := grants.Collect(ctx, c, s.Request, s.private)
	if err != nil {
		return errors.Join(err, s.saveKey(c))
	}
	return printGrant(c, s.Request, where)
}

// saveKey saves the request's key, so that CollectIfReady can fetch the certificate later.
func (s *submission) saveKey(c *cli.Connection) error {
	if s.private == nil {
		return nil
	}
	return c.Grants.SaveKey(s.Dossier.Stem(), s.private)
}
