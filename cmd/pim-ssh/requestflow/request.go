package requestflow

import (
	"cmp"
	"context"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
)

// This file puts the steps of a request in order, for a user at the command line and for a CI job. plainssh.go and
// webrequest.go do the same for ssh and the web UI.

// RequestRole is pim-ssh request. On a terminal, it asks for what the user has left out.
func RequestRole(ctx context.Context, c *cli.Connection, role statement.RoleName, where RoleScope, flags RequestFlags) error {
	body, err := DraftRequest(ctx, c, role, where, flags)
	if where.isEmpty() && len(body.Enrolled.Hosts) > 1 && c.MayAsk() { // the draft has failed, because it needs a host
		if where, err = promptForHost(ctx, c, role, body.Enrolled); err == nil {
			return RequestRole(ctx, c, role, where, flags)
		}
	}
	if err != nil {
		return err
	}
	if err := FinishDraft(ctx, c, &body); err != nil {
		return err
	}
	return SubmitOrResume(ctx, c, body)
}

// DraftRequest runs an SSO login if the role needs one, and then drafts a request for it. The caller must check the
// draft, with CheckLimits or FinishDraft.
func DraftRequest(ctx context.Context, c *cli.Connection, role statement.RoleName, where RoleScope,
	flags RequestFlags) (body Draft, err error) {
	if err := cmp.Or(CheckNotAnAccount(ctx, c, role, where), SignInToBeEligible(ctx, c, role, flags)); err != nil {
		return body, err
	}
	body, err = draftRole(ctx, c, role, where, flags)
	warnOfUnmatchedLabels(c, body)
	return body, err
}

// FinishDraft checks a draft against the role's limits. On a terminal, it first asks for a missing reason or ticket.
func FinishDraft(ctx context.Context, c *cli.Connection, body *Draft) error {
	if c.MayAsk() {
		return promptForDetails(ctx, c, body)
	}
	return CheckLimits(c, *body)
}

// SubmitOrResume submits a user's draft, waits for the grant unless --no-wait was given, and collects the certificate.
func SubmitOrResume(ctx context.Context, c *cli.Connection, body Draft) error {
	s := submission{draft: body}
	if err := s.beginForUser(ctx, c); err != nil {
		return err
	}
	warnOfBlockedApprovers(ctx, c, s.Request)
	if body.flags.NoWait && !s.wasDecided {
		c.Term.Info("to check on it, run: pim-ssh status %s", cli.ShortID(s.ID()))
		return s.saveKey(c)
	}
	return s.finishOrKeep(ctx, c)
}

// beginForUser submits the draft. If the user already has an identical request that is pending, or was decided after its
// wait had timed out, it resumes that one instead.
func (s *submission) beginForUser(ctx context.Context, c *cli.Connection) error {
	earlier, _ := grants.FindPending(ctx, c, s.draft.IsSame) // the brokers refuse a duplicate anyway
	if earlier == nil {
		earlier = FindTimedOut(ctx, c, s.draft.IsSame)
	}
	err := s.begin(ctx, c, earlier, Submit)
	if err == nil {
		s.warnOfRunningGrant(ctx, c)
	}
	return err
}

// RequestForJob submits a CI job's draft or resumes the pending request, waits for the grant, and collects the
// certificate. After an error, the caller must cancel the request.
//
// It does not warn of a running grant. Jobs share one identity, so that grant would belong to another job.
func RequestForJob(ctx context.Context, c *cli.Connection, body Draft, pending *client.Request) error {
	s := submission{draft: body}
	if err := s.begin(ctx, c, pending, SubmitUninterrupted); err != nil {
		return err
	}
	warnOfBlockedApprovers(ctx, c, s.Request)
	if err := s.awaitGrant(ctx, c); err != nil {
		return err
	}
	return s.finish(ctx, c)
}
