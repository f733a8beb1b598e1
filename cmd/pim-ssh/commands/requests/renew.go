package requests

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// renewedJSON is what `renew -o json` prints.
type renewedJSON struct {
	Role  statement.RoleName `json:"role"`
	Until statement.Time     `json:"until"`
	Index uint64             `json:"index"`
}

// RenewCommand is pim-ssh access renew.
func RenewCommand(env *cli.Env) *cobra.Command {
	var until, why string
	cmd := &cobra.Command{
		Use:   "renew ROLE",
		Short: "request a later expiry date for your eligibility for a role",
		Long: "If your eligibility for a role has an expiry date, ask the stewards, who sign the policy, for a\n" +
			"later one. They see your request in their inbox and grant it by publishing a new policy revision.",
		Example:           "  pim-ssh access renew db-admin --until 2027-06-30 --why \"the project runs until summer\"",
		Args:              cli.OneArg("ROLE", "pim-ssh account whoami"),
		ValidArgsFunction: cli.CompleteFirst(env, eligibleRoles),
		RunE: func(cmd *cobra.Command, args []string) error {
			hint := fmt.Sprintf("pim-ssh access renew %s --until DATE --why \"…\"", args[0])
			if until == "" {
				return cli.Usage(hint, "--until is required")
			}
			if why == "" {
				return cli.Usage(hint, "a reason is required; stewards read it before they decide")
			}
			return renew(cmd.Context(), env, args[0], until, why)
		},
	}

	cmd.Flags().StringVar(&until, "until", "", "the new expiry `DATE`, such as 2027-06-30 (UTC) or 90d")
	cmd.Flags().StringVar(&why, "why", "", "the reason for the renewal; stewards see this `TEXT`")
	return cmd
}

func renew(ctx context.Context, env *cli.Env, name, typed, why string) error {
	role, err := statement.ParseRoleName(name)
	if err != nil {
		return cli.Usage("pim-ssh account whoami", "%v", err)
	}
	until, err := env.ParseTime(typed, cli.End)
	if err != nil {
		return err
	}

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.CheckListedKey("pim-ssh access renew"), requestflow.CheckEligible(c, role)); err != nil {
		return err
	}
	switch ends := requestflow.EligibleUntil(c, role); {
	case ends == 0:
		return broker.Refusef(broker.Conflict, "pim-ssh request "+name, "your eligibility for %s does not expire", role)
	case until <= ends:
		return broker.Refusef(broker.Conflict, "pim-ssh access renew "+name+" --until LATER-DATE",
			"your eligibility for %s already lasts until %s", role, c.Instant(ends))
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
	c.Term.Info("asked the stewards (%s) to renew your eligibility for %s until %s", cli.List(c.Policy().Stewards.People), role, c.Instant(until))
	return nil
}
