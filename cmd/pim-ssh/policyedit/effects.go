package policyedit

import (
	"cmp"
	"context"
	"fmt"
	"reflect"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

// readEffects records in r how the revision affects hosts, grants and requests, so that the signer can review that.
func (j joined) readEffects(ctx context.Context, r *Revision) {
	c := j.connection()
	r.labelEffects = hostview.ReadLabelEffects(ctx, c, r.before.Current(), r.doc)
	if c != nil && c.SeesEverything() && c.Chain().Ref() == r.before.Ref() {
		r.affected = term.Field{Label: "affects", Lines: affectedAccess(ctx, c, *r)}
	}
}

// affectedAccess verifies each grant and pending request with and without the revision, and describes the differences.
// Brokers can omit a grant or request, but cannot forge one.
func affectedAccess(ctx context.Context, c *cli.Connection, r Revision) (lines []string) {
	grants, grantsErr := c.UnverifiedGrants(ctx)
	requests, requestsErr := c.Read(ctx, (*api.Client).Requests)
	if err := cmp.Or(grantsErr, requestsErr); err != nil { // Report the error as a note, because stewards must be able to sign anyway.
		return []string{"cannot show which grants end: " + err.Error()}
	}

	var tokens []statement.SignIn
	for _, g := range grants {
		tokens = append(tokens, broker.SignInsOf(g.Dossier)...)
	}
	for _, request := range requests {
		tokens = append(tokens, broker.SignInsOf(request.Dossier)...)
	}
	// ChainFor fetches the identity providers' keys that are needed to verify the SSO tokens. Ignore its error: a grant
	// whose token cannot be checked is listed below as unverified.
	before, _ := c.ChainFor(ctx, tokens...)
	after := policy.UnverifiedNext(before, r.doc, r.proof)

	add := func(id string, d broker.Dossier, effect string) {
		if effect != "" {
			request := summary.Body[statement.Request](d.Request)
			lines = append(lines, fmt.Sprintf("%s (%s, %s) %s", id, request.Person, request.Role, effect))
		}
	}
	for _, g := range grants {
		add(cli.ShortID(g.ID), g.Dossier, effectOnGrant(c, before, after, g.Dossier))
	}
	for _, request := range requests {
		add(cli.ShortID(request.ID), request.Dossier, effectOnRequest(before, after, request.Dossier))
	}
	return lines
}

func effectOnGrant(c *cli.Connection, before, after policy.Chain, d broker.Dossier) string {
	old, err := broker.Prove(before, d)
	if err != nil {
		return "cannot be verified here, so it may end"
	}

	next, err := broker.Prove(after, d)
	switch {
	case err != nil:
		return "ends, with its sessions and extensions: " + summary.EndReason(broker.ReasonOf(err))
	case next.Until < old.Until:
		return "ends " + c.Time(max(next.Until, c.Clock())) + " instead of " + c.Time(old.Until)
	case !reflect.DeepEqual(accessOf(old), accessOf(next)):
		return "gets the role's new hosts and privileges; sessions that lose theirs end"
	}
	return ""
}

// accessOf returns the fields that determine a grant's hosts and privileges, for comparing two versions of a grant.
func accessOf(g broker.Grant) []any {
	return []any{g.Reach, g.Eligible, g.Logins(), g.Sudo, g.Groups}
}

func effectOnRequest(before, after policy.Chain, d broker.Dossier) string {
	old, err := broker.CheckDossier(before, d)
	if err != nil {
		return ""
	}
	next, err := broker.CheckDossier(after, d)
	switch {
	case err != nil:
		return "can no longer be granted: " + summary.EndReason(broker.ReasonOf(err))
	case old.Missing() > 0 && next.Missing() == 0:
		return "needs no further approval"
	}
	return ""
}
