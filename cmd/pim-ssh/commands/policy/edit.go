package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func editCommand(env *cli.Env) *cobra.Command {
	var flags cli.EditFlags
	cmd := &cobra.Command{
		Use:   "edit [KEY=VALUE...]",
		Short: "change the policy in your editor, and publish it",
		Long: "Opens the policy in $VISUAL or $EDITOR, checks it, shows the changes and asks you to sign them. If\n" +
			"you have a policy.yaml, it is brought up to date first, and keeps its comments.\n\n" +
			"With arguments, it changes those settings without an editor. KEY is a path of YAML keys, separated\n" +
			"by dots, and VALUE is one line of YAML.",
		Example: "  pim-ssh policy edit\n  pim-ssh policy edit roles.root.longest=2h \"roles.root.eligible=[alice, dave]\"",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return set(cmd.Context(), env, flags, args)
			}
			return policyedit.EditByHand(cmd.Context(), env, flags)
		},
	}
	flags.Add(cmd)
	return cmd
}

func set(ctx context.Context, env *cli.Env, flags cli.EditFlags, settings []string) error {
	// Also accept "KEY VALUE" as two arguments, like git config.
	if len(settings) == 2 && !strings.Contains(settings[0]+settings[1], "=") {
		settings = []string{settings[0] + "=" + settings[1]}
	}
	if err := policyedit.CheckSettings(settings, "pim-ssh policy edit stewards.threshold=2; to name a file, use --policy"); err != nil {
		return err
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}

	// Catch misspelt names of roles, groups and users, which would otherwise create new ones.
	doc := c.Policy()
	names := map[string][]string{"roles": cli.RoleNames(doc), "groups": policyedit.GroupNames(doc), "people": policyedit.UserNames(doc)}
	for _, setting := range settings {
		key, _, _ := strings.Cut(setting, "=")
		section, rest, _ := strings.Cut(key, ".")
		name, field, _ := strings.Cut(rest, ".")
		near, isNear := text.Nearest(name, names[section])
		if !isNear || slices.Contains(names[section], name) {
			continue
		}
		problem := fmt.Sprintf("the policy has no %s.%s: did you mean %s?", section, name, near)
		mayCreate := field == "" || field == "keys" || len(settings) > 1
		if !mayCreate {
			return cli.Invalid("pim-ssh policy edit "+text.ShellWord(strings.Replace(setting, "."+name, "."+near, 1)), "%s", problem)
		}
		env.Term.Warn("warning: %s", problem)
	}

	return policyedit.ProposeEdit(ctx, c, flags, func(e *policyfile.Editor, _ *policy.Document) error {
		policyedit.ApplySettings(e, settings)
		return nil
	})
}
