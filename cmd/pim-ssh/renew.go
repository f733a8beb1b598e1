package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requests"
)

// renewedJSON is what `renew -o json` prints.
type renewedJSON struct {
	Role  statement.RoleName `json:"role"`
	Until statement.Time     `json:"until"`
	Index uint64             `json:"index"`
}

func renewCommand(env *cli.Env) *cobra.Command {
	var until, why string
	cmd := &cobra.Command{
		Use:   "renew ROLE",
		Short: "ask the stewards for a later end of your eligibility",
		Long: "Where the policy says until when you may ask for a role, this asks the stewards for more. They see\n" +
			"it in their inbox and answer with a new revision of the policy.",
		Example:           "  pim-ssh renew db-admin --until 2027-06-30 --why \"the project goes on until summer\"",
		Args:              cli.OneArg("ROLE", "pim-ssh whoami"),
		ValidArgsFunction: requests.CompleteRoles(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			hint := fmt.Sprintf("pim-ssh renew %s --until DATE --why \"…\"", args[0])
			if until == "" {
				return cli.Usage(hint, "say until when, with --until")
			}
			if why == "" {
				return cli.Usage(hint, "say why, with --why: stewards decide on the reason")
			}
			return renew(cmd.Context(), env, args[0], until, why)
		},
	}
	cmd.Flags().StringVar(&until, "until", "", "the new end, a `DATE`: 2027-06-30, +90d or RFC 3339")
	cmd.Flags().StringVar(&why, "why", "", "the reason, in a `TEXT` that stewards read")
	return cmd
}

func renew(ctx context.Context, env *cli.Env, name, typed, why string) error {
	role, err := statement.ParseRoleName(name)
	if err != nil {
		return cli.Usage("pim-ssh whoami", "%v", err)
	}
	until, err := parseDate(typed, env.Now())
	if err != nil {
		return err
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.CheckListedKey("pim-ssh renew"), requests.CheckEligible(c, role)); err != nil {
		return err
	}
	switch ends := requests.EligibleUntil(c, role); {
	case ends == 0:
		return broker.Refusef(broker.Conflict, "pim-ssh request "+name, "your eligibility for %s has no end", role)
	case until <= ends:
		return broker.Refusef(broker.Conflict, "pim-ssh renew "+name+" --until a later DATE",
			"your eligibility for %s lasts until %s already", role, ends)
	}
	head, err := c.Head(statement.KindRenewal, client.FilingLife)
	if err != nil {
		return err
	}
	answer, err := c.Submit(ctx, statement.Renewal{Head: head, Role: role, Until: until, Reason: why})
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(renewedJSON{Role: role, Until: until, Index: answer.Index})
	}
	c.Term.Info("asked the stewards (%s) for %s until %s", cli.List(c.Policy().Stewards.People), role, until)
	return nil
}

// parseDate reads a day, whose end it means, in local time; or an instant as cli.ParseTime does.
func parseDate(text string, now time.Time) (statement.Time, error) {
	day, err := time.ParseInLocation(time.DateOnly, text, now.Location())
	if err == nil {
		return statement.TimeOf(day.AddDate(0, 0, 1)), nil
	}
	at, err := cli.ParseTime(text, now)
	if err != nil {
		return 0, cli.Usage("write it like 2027-06-30, +90d or 2027-06-30T12:00:00Z", "%q is not a date", text)
	}
	return at, nil
}
