package requestflow

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// withdraw ends one of the user's pending requests.
func withdraw(ctx context.Context, c *cli.Connection, stem broker.Stem, related Related, reason string) error {
	defer warnOfContinuing(c, related, stem)
	answer, err := c.End(ctx, statement.End{How: statement.Withdraw, Request: string(stem.Request()), Reason: reason})
	if err != nil {
		return explainFailedEnd(ctx, c, statement.Withdraw, stem, err)
	}
	problem := c.Grants.Remove(stem)
	if c.JSON() {
		return errors.Join(problem, c.Term.JSON(endJSON{Request: stem.Request(), How: statement.Withdraw, Index: answer.Index}))
	}
	c.Term.Result("%s", stem.Request())
	c.Term.Info("withdrawn")
	return problem
}

// stopIfPending handles pim-ssh revoke for a request that has no grant yet, by denying or withdrawing the request. If
// the request is approved in the meantime, it returns false, so that the caller revokes the grant.
func stopIfPending(ctx context.Context, c *cli.Connection, stem broker.Stem, flags EndFlags) (wasPending bool, _ error) {
	r, isPending := findIfPending(ctx, c, stem)
	if !isPending {
		return false, nil
	}
	if c.Owns(r) {
		return true, cancelOwn(ctx, c, stem, false, flags)
	}

	answer, err := c.Decide(ctx, r, statement.Decision{Verdict: statement.Deny, Reason: flags.reason})
	if err != nil {
		_, isPending = findIfPending(ctx, c, stem)
		return isPending, explainFailedDenial(c, r, err)
	}

	if !c.JSON() {
		c.Term.Result("%s", r.ID())
		c.Term.Info("denied %s's pending request for %s on %s", r.Person, r.Role, cli.ShortScope(r.Hosts, r.Labels))
	}

	others := warnOfOtherGrants(ctx, c, r.Person, r.Hosts)
	if c.JSON() {
		return true, c.Term.JSON(endJSON{Request: r.ID(), How: statement.Revoke, Index: answer.Index, OtherGrants: others})
	}
	return true, nil
}

// stopOrphans withdraws or denies pending requests to extend a grant that is already over. Older broker clusters
// (before rules version 9) leave such requests pending when a policy change ends the grant.
func stopOrphans(ctx context.Context, c *cli.Connection, how statement.How, related Related, reason string) (hadAny bool, err error) {
	for _, r := range related.Open(c.Clock()).firsts() {
		switch {
		case r.Grant != nil || r.Extends == "":
			continue
		case c.Owns(r):
			_, err = c.End(ctx, statement.End{How: statement.Withdraw, Request: string(r.ID()), Reason: reason})
		case how == statement.Revoke:
			_, err = c.Decide(ctx, r, statement.Decision{Verdict: statement.Deny, Reason: reason})
		default:
			continue
		}
		if err != nil {
			return false, explainFailedDenial(c, r, err)
		}
		c.Term.Info("ended the pending extension %s", CurrentID(r))
		hadAny = true
	}
	return hadAny, nil
}

func findIfPending(ctx context.Context, c *cli.Connection, stem broker.Stem) (r client.Request, isPending bool) {
	r, err := c.Find(ctx, string(stem.Request()))
	return r, err == nil && r.State(c.Clock()) == api.Pending
}

// explainFailedDenial suggests asking another approver, if the user's denial may have failed because the broker cluster
// is not upgraded. Before version 8 of the cluster's rules, a request can be denied only by an approver who has not yet
// decided it.
func explainFailedDenial(c *cli.Connection, r client.Request, refusal error) error {
	hasDecided := slices.ContainsFunc(r.Decisions, func(d client.Decision) bool { return d.Person == c.Person() })
	needsRules8 := CheckMayDeny(c, r) == nil && (hasDecided || CheckMayDecide(c, r) != nil)
	if !needsRules8 || broker.KindOf(refusal) == broker.Unavailable {
		return refusal
	}
	return broker.Refusef(broker.KindOf(refusal), "ask another approver to deny it, or an operator to run: pim-ssh cluster rules 8",
		"%s can still be approved until %s: %v", cli.ShortID(r.ID()), c.Instant(r.Expires), refusal)
}
