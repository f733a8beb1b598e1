package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

// readsAsTyped matches the values that YAML does not cut short. Outside quotes and brackets, # can start a comment, and
// a comma can end the value.
var readsAsTyped = text.LazyRegexp(`^[^#,]*$|^ *["'[{].*["'\]}] *$`)

func setCommand(env *cli.Env) *cobra.Command {
	const example = "pim-ssh policy set stewards.threshold=2"
	var flags EditFlags
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "change settings in policy.yaml, and propose the result",
		Long: "KEY is a path of YAML keys, separated by dots, and VALUE is one line of YAML. The command keeps the\n" +
			"file's comments and layout, shows the change, and asks you to confirm.",
		Example: "  " + example + "\n  pim-ssh policy set roles.root.longest=2h \"roles.root.eligible=[alice, dave]\"",
		Args:    cli.SomeArgs("KEY=VALUE", example),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && !strings.Contains(args[0]+args[1], "=") { // KEY VALUE, as in git config
				args = []string{args[0] + "=" + args[1]}
			}
			for _, arg := range args {
				key, value, _ := strings.Cut(arg, "=")
				if slices.Contains(strings.Split(key, "."), "") || strings.TrimSpace(value) == "" || strings.ContainsAny(arg, "\r\n") {
					return cli.Usage(example, "%.60q is not KEY=VALUE on one line", arg)
				}
			}
			return set(cmd.Context(), env, flags, args)
		},
	}
	flags.Add(cmd)
	return cmd
}

func set(ctx context.Context, env *cli.Env, flags EditFlags, settings []string) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	doc := c.Policy()
	names := map[string][]string{"roles": cli.RoleNames(doc), "groups": groupNames(doc), "people": userNames(doc)}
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
			return cli.Invalid("pim-ssh policy set "+cli.ShellWord(strings.Replace(setting, "."+name, "."+near, 1)), "%s", problem)
		}
		env.Term.Warn("warning: %s", problem)
	}
	return ProposeEdit(ctx, c, flags, func(e *policyfile.Editor, _ *policy.Document) error {
		for _, setting := range settings {
			key, value, _ := strings.Cut(setting, "=")
			if !readsAsTyped().MatchString(value) {
				value = policyfile.Word(value)
			}
			e.Set(value, strings.Split(key, ".")...)
		}
		return nil
	})
}
