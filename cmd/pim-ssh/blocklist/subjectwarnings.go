package blocklist

import (
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file warns about two risks: that a user still has access after their SSO identity is blocked, and that a thief
// regains access when it is unblocked.

// checkIsUsersSubject returns an error if a user may still have access under another identity after a block with --subject.
func checkIsUsersSubject(ctx context.Context, c *cli.Connection, of statement.Person, subject string) error {
	if subject == "" || !of.FromDirectory() {
		return nil
	}
	if other, doubt := otherIdentity(ctx, c, of, subject); other != "" {
		return cli.Invalid(fmt.Sprintf(`if that is the same user: pim-ssh block %s --why "…"`, other), "%s", doubt)
	}
	return nil
}

// otherIdentity returns a name under which the user might still have access, and the reason. The name is "" if none is
// known.
func otherIdentity(ctx context.Context, c *cli.Connection, of statement.Person, subject string) (statement.Person, string) {
	for _, namesake := range c.Policy().Namesakes(of) {
		if _, isListed := c.Policy().People[namesake]; isListed {
			return namesake, fmt.Sprintf("the policy also lists %s, whose keys this does NOT block", namesake)
		}
	}

	var seen []api.SeenSubject
	brokers, err := c.API(ctx)
	if err == nil {
		seen, err = brokers.SubjectsOf(ctx, of)
	}
	switch {
	case err != nil:
		c.Term.Warn("cannot compare subject %q with the audit log: %s", subject, err)
	case len(seen) == 0:
		c.Term.Warn("the brokers know of no request or approval by %s, so subject %q cannot be confirmed; if it is "+
			"mistyped, %[1]s is not blocked", of, subject)
	case !slices.ContainsFunc(seen, func(s api.SeenSubject) bool { return s.Subject == subject }):
		return of, fmt.Sprintf("%s has never used subject %q, only %q, which this does NOT block", of, subject, seen[0].Subject)
	}
	return "", ""
}

// warnOfRevivedSessions warns if unblocking a user could make a stolen SSO session or browser login work again.
func warnOfRevivedSessions(ctx context.Context, c *cli.Connection, of statement.Person, unblocked []api.SeenSubject) {
	if cluster, err := c.Read(ctx, (*api.Client).Cluster); err == nil && cluster.Rules < feature.UnblockEndsSSO {
		c.Term.Warn("under rules version %d, the earlier SSO sessions of %s work again; if one was stolen, block the user "+
			"again, and see: pim-ssh cluster rules", cluster.Rules, of)
	}
	_, isMachine := c.Policy().Machines[of]
	for _, one := range unblocked {
		if !isMachine && c.Policy().Issuers[one.Issuer].SinceIssued {
			c.Term.Warn("the policy has since: iat for %s, so a browser that is still logged in there can start a new "+
				"session; if one was stolen, end the user's sessions at %[1]s", one.Issuer)
		}
	}
}
