package requests

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/term"
)

// ReviewCommand is pim-ssh access review.
func ReviewCommand(env *cli.Env) *cobra.Command {
	var why string
	cmd := &cobra.Command{
		Use:   "review ID...",
		Short: "sign off an emergency grant or a break-glass session",
		Long: "Record that you have checked what was done under an emergency grant, or in a break-glass or console\n" +
			"session.\n\n" +
			"An emergency role is granted immediately, without approval. The grant stays in the inbox of the\n" +
			"role's approvers and of auditors until one of them, other than its holder, reviews it. A break-glass\n" +
			"or console session stays in the inbox of operators and auditors until one of them who did not take\n" +
			"part reviews it.",
		Example: "  pim-ssh access review g-7k2mq --why \"read the session log: only postgresql was restarted\"\n" +
			"  pim-ssh access review d-4711 --why \"monthly break-glass drill\"",
		Args:              cli.SomeArgs("ID", "pim-ssh inbox"),
		ValidArgsFunction: cli.CompleteIDs(env, openReviews),
		RunE: func(cmd *cobra.Command, args []string) error {
			// If we cannot prompt for a reason, --why is required. Check that before connecting, so that a connection
			// error does not hide the usage error.
			if !env.MayAsk() {
				if _, err := env.AskWhy(cmd.Context(), why, "pim-ssh access review "+args[0]); err != nil {
					return err
				}
			}

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			for _, id := range args {
				review := reviewGrant
				if summary.IsBreakglass(id) {
					review = hostview.ReviewBreakglass
				}
				if err := review(cmd.Context(), c, id, why); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&why, "why", "", "what you found, as `TEXT` for the audit log")
	return cmd
}

func reviewGrant(ctx context.Context, c *cli.Connection, id, why string) error {
	stem, err := findReview(ctx, c, id)
	if err != nil {
		return err
	}
	card, err := requestflow.ReviewCard(ctx, c, stem)
	if err != nil {
		return err
	}
	c.Term.StderrCard(card)
	if why, err = c.AskWhy(ctx, why, "pim-ssh access review "+id); err != nil {
		return err
	}
	return requestflow.SignReview(ctx, c, stem, why)
}

// showOpenReview shows the activity of an old emergency grant that still needs a review. The brokers no longer hold
// such a grant, so it is looked up among the open reviews. If it is not there, the "missing" error is returned.
func showOpenReview(ctx context.Context, c *cli.Connection, id string, missing error) error {
	found, err := reviewsNamed(ctx, c, id)
	if err != nil || len(found) != 1 {
		return missing
	}
	activity := hostview.ReadActivity(ctx, c, reader.NewReports(c.Client).OfID(found[0]))
	if c.JSON() {
		return c.Term.JSON(map[string]any{"review": found[0], "activity": hostview.ListActivity(activity),
			"activity_verdict": activity.Verdict})
	}
	c.Term.Card(term.Card{Title: string(found[0]) + " has ended and is waiting for review",
		Fields: hostview.ActivityFields(c, activity)})
	return nil
}

// openReviews returns the emergency grants that the user may review, for shell completion.
func openReviews(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	open, err := c.Read(ctx, (*api.Client).Reviews)
	var found []client.Request
	for _, one := range open {
		if r, err := c.Find(ctx, string(one.Grant)); err == nil && fsm.MayReview(c.Policy(), one, c.Person()) {
			found = append(found, r)
		}
	}
	return found, err
}

// findReview resolves an ID or ID prefix among the open reviews, which brokers keep for longer than the grants
// themselves.
func findReview(ctx context.Context, c *cli.Connection, id string) (broker.Stem, error) {
	if err := client.CheckID(id); err != nil {
		return "", err
	}
	found, err := reviewsNamed(ctx, c, id)
	if err != nil {
		return "", err
	}

	switch len(found) {
	case 0:
		if stem, err := broker.ParseStem(client.BareID(id)); err == nil {
			return stem, nil // let the brokers explain why the grant cannot be reviewed
		}
		missing := cli.Missing("pim-ssh inbox", "%s is not waiting for your review", id)
		return "", cmp.Or(c.RequireAdmin(missing, statement.Auditor), error(missing))
	case 1:
		return broker.ParseStem(client.BareID(string(found[0])))
	}
	return "", broker.Refusef(broker.Conflict, "pim-ssh inbox", "%s could be %s or %s", id, found[0], found[1])
}

func reviewsNamed(ctx context.Context, c *cli.Connection, id string) ([]broker.GrantID, error) {
	open, err := c.Read(ctx, (*api.Client).Reviews)
	if err != nil {
		return nil, err
	}
	var found []broker.GrantID
	for _, r := range open {
		if strings.HasPrefix(string(r.Grant), "g-"+client.BareID(id)) {
			found = append(found, r.Grant)
		}
	}
	return found, nil
}
