package users

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/userview"
)

var errNothingToPrune = errors.New("nothing to prune")

// PruneCommand is pim-ssh policy prune.
func PruneCommand(env *cli.Env) *cobra.Command {
	var change personChange
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "remove the eligibility that access reviews have rejected",
		Example: "  pim-ssh policy prune --policy policy.yaml\n" +
			"  pim-ssh policy propose policy.yaml",
		Args: cli.NoArgs("pim-ssh policy prune --policy FILE"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			edit := func() error { return change.prune(ctx, c) }
			var err error
			if policyedit.HasNoSource(env, change.flags.Path) {
				err = change.proposeChange(ctx, c, edit)
			} else {
				err = change.editFile(ctx, env, edit)
			}
			switch isUnchanged := errors.Is(err, errNothingToPrune); {
			case len(change.unpruned) > 0 && (err == nil || isUnchanged):
				return cli.Invalid("remove the role, or name other users: pim-ssh policy edit",
					"%s was not pruned, because no eligible user would be left", cli.List(change.unpruned))
			case isUnchanged:
				env.Term.Info("no review removes any user from %s", change.path)
				return nil
			}
			return err
		}),
	}
	change.flags.Add(cmd)
	return cmd
}

func (c *personChange) prune(ctx context.Context, to *cli.Connection) error {
	result := errNothingToPrune
	for _, role := range lists.SortedKeys(to.Policy().Roles) {
		review := to.Policy().Roles[role].Review
		if review == nil {
			continue
		}

		all, err := userview.ReadEligibility(ctx, to, role)
		if err != nil {
			return err
		}

		var people []statement.Person
		for _, e := range all {
			if e.Outcome == alert.Remove && (e.By != "" || review.SilenceRemoves) && c.before.Eligible(e.Person, role) {
				to.Term.Info("%s, %s: %s", role, e.Person, userview.ReviewOutcomeText(e))
				people = append(people, e.Person)
			}
		}

		othersStay := slices.ContainsFunc(c.before.Roles[role].AskerNames(), func(n policy.Name) bool { return c.before.IssuerOf(n) != "" })
		if len(people) > 0 && len(people) == len(c.before.EligiblePeople(role, 0)) && !othersStay {
			c.unpruned = lists.AppendNew(c.unpruned, role)
		} else if len(people) > 0 {
			for _, group := range c.editor.RemoveEligibility(&c.before, role, people) {
				to.Term.Warn("warning: %s now lists the remaining members instead of the group %s: users who join "+
					"%[2]s later will not be eligible for %[1]s", role, group)
			}
			result = nil
		}
	}
	return result
}
