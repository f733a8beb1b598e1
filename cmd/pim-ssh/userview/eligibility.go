package userview

import (
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// ReadEligibility returns the users who are eligible for a role, followed by those who have used it through an SSO
// group. It ignores any review decision that is not signed by a reviewer of the role.
func ReadEligibility(ctx context.Context, c *cli.Connection, role statement.RoleName) ([]alert.Eligibility, error) {
	if _, known := c.Policy().Roles[role]; !known {
		return nil, cli.Missing("pim-ssh roles", "no such role: %s%s", role,
			cli.DidYouMean(string(role), cli.RoleNames(c.Policy())))
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	shown, err := auditquery.Eligibilities(ctx, brokers, role)
	shown.People = append(shown.People, shown.SSOUsers...)

	signed := map[uint64]statement.Attestation{}
	for index, proof := range shown.Answers {
		body, opened, err := broker.OpenStatement[statement.Attestation](c.Chain(), proof)
		then, known := c.Chain().At(body.Policy.Revision)
		if err == nil && known && broker.CheckSigner(then, opened) == nil && body.Role == role &&
			then.ReviewsEligibility(body.Person, role) {
			signed[index] = body
		}
	}

	for i, e := range shown.People {
		a := signed[e.Answer]
		if e.By != "" && (a.Person != e.By || a.Keep != (e.Outcome == alert.Keep) ||
			!slices.Contains(a.People, e.Person)) {
			c.Term.Warn("ignored a review decision about %s: it is not signed by a reviewer of %s", e.Person, role)
			shown.People[i].Outcome = alert.Open
			shown.People[i].By = ""
		}
	}
	return shown.People, err
}

// ReviewOutcomeText describes the state of one user's eligibility review.
func ReviewOutcomeText(e alert.Eligibility) string {
	switch {
	case len(e.SSOGroups) > 0 && e.Outcome == "":
		return "in the identity provider: " + cli.List(e.SSOGroups)
	case len(e.SSOGroups) > 0 && e.Outcome == alert.Remove && e.By != "":
		return "remove from " + cli.List(e.SSOGroups) + ", signed by " + string(e.By)
	case e.Outcome == "":
		return "none"
	case e.Outcome == alert.Open:
		return "open until " + e.Due.String()
	case e.By == "":
		return string(e.Outcome) + ", because no reviewer answered" + cli.Unverified
	default:
		return string(e.Outcome) + ", signed by " + string(e.By)
	}
}
