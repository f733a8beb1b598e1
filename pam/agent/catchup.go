package agent

import (
	"context"
	"errors"

	"pim-ssh/broker/statement"
)

// catchUp is for a refusal on a host that may not have heard of a new grant. It reports whether the host has heard
// from a broker just now, in time to judge again.
func (a *Agent) catchUp(ctx context.Context) bool {
	ctx, cancel := untilAnswerIsDue(ctx)
	defer cancel()
	return a.CatchUp(ctx)
}

var errHeardTooLate = errors.New("this host has heard of your grant only now: run the command again")

// catchUpForSudo returns a better reason for a refusal if the caller holds a grant after all. The run stays refused,
// because sudo read its rules before it asked. A host that only observes lets no sudo wait.
//
// sudo asks only when a rule matches, as under an open grant whose contact is stale. A caller without any rule has to
// wait for the next dial.
func (a *Agent) catchUpForSudo(ctx context.Context, r verdict, uid uint32, name statement.Account) verdict {
	if !a.IsEnforcing() || !a.catchUp(ctx) {
		return r
	}
	if err := a.retryWhenOpen(ctx, func() error {
		_, again := a.sudoGrantsNow(uid, name)
		return again.why
	}); err != nil && !errors.Is(err, errNotOpen) {
		return r
	}
	return deny(errHeardTooLate, "")
}
