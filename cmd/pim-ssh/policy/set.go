package policy

import (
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
			for _, arg := range args {
				key, value, _ := strings.Cut(arg, "=")
				if slices.Contains(strings.Split(key, "."), "") || strings.TrimSpace(value) == "" || strings.ContainsAny(arg, "\r\n") {
					return cli.Usage(example, "%.60q is not KEY=VALUE on one line", arg)
				}
			}
			return editAndPrint(cmd.Context(), env, flags, func(e *policyfile.Editor, _ *policy.Document) error {
				for _, arg := range args {
					key, value, _ := strings.Cut(arg, "=")
					if !readsAsTyped().MatchString(value) {
						value = policyfile.Word(value)
					}
					e.Set(value, strings.Split(key, ".")...)
				}
				return nil
			})
		},
	}
	flags.Add(cmd)
	return cmd
}
