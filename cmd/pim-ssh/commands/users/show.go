package users

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/userview"
)

func listCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "list the users in the policy",
		Example: "  pim-ssh user list",
		Args:    cli.NoArgs("pim-ssh user list"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := env.ConnectOrOffline(cmd.Context())
			if err != nil {
				return err
			}
			if c.Policy().HasSSO() {
				defer c.Term.Warn("SSO users, and roles from SSO groups, are not shown: only the identity provider knows them")
			}

			var all []userview.Description
			var rows [][]string
			for _, user := range lists.SortedKeys(c.Policy().People) {
				d := userview.Describe(c, user)
				all = append(all, d)
				rows = append(rows, []string{string(user), cmp.Or(cli.List(d.Groups), "-"), cmp.Or(cli.List(d.Eligible), "-"),
					strings.Join(append(cli.NonEmpty(cli.List(d.Duties)), d.Limits...), "; ")})
			}

			if c.JSON() {
				return c.Term.JSONLines(all)
			}
			c.Term.WholeTable([]string{"USER", "GROUPS", "ELIGIBLE", "ALSO"}, rows)
			return nil
		},
	}
}

func showCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "show NAME",
		Short:             "show a user's groups, roles and keys in the policy",
		Example:           "  pim-ssh user show alice",
		Args:              cli.OneArg("NAME", "pim-ssh user list"),
		ValidArgsFunction: cli.CompleteFirst(env, cli.Users),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := env.ConnectOrOffline(cmd.Context())
			if err != nil {
				return err
			}
			user := c.UserNamed(args[0])
			if err := c.CheckUser(user, nil); err != nil {
				return err
			}

			d := userview.Describe(c, user)
			if c.JSON() {
				return c.Term.JSON(d)
			}
			credentials := d.Folded()
			if len(d.Keys) > 0 {
				credentials[0].Lines = describeKeys(cmd.Context(), c, d)
			}
			c.Term.Card(term.Card{Title: string(user), Fields: d.Facts()}.With(credentials).With([]term.Field{
				{Label: "eligible", Lines: slices.Compact(d.EligibilityLines)},
				{Label: "approves", Lines: text.Strings(d.Approves)},
				{Label: "note", Lines: cli.NonEmpty(d.Caveat)},
			}))
			if len(d.Keys) > 1 && len(d.Subjects) == 0 { // a lost computer may also have an SSO session
				c.Term.Info(`if one computer is lost, block only its key: pim-ssh block SHA256:… --why "lost computer"`)
			}
			c.Term.Info("for grants and blocks, run:\n  pim-ssh access list --user %s\n  pim-ssh block --list", text.ShellWord(string(user)))
			return nil
		},
	}
}
