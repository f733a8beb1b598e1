package breakglass

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func custodiansCommand(env *cli.Env) *cobra.Command {
	var flags cli.EditFlags
	var needed int
	cmd := &cobra.Command{
		Use:   "custodians FILE...",
		Short: "set who holds the break-glass keys",
		Long: "Makes the holders of these public keys the only custodians, in policy.yaml, and proposes the result.\n" +
			"Each FILE is the NAME.pub that `pim-ssh breakglass keygen NAME` wrote.\n\n" +
			"The current custodians must sign the change too. The command signs with each --key, or else with\n" +
			"the recovery key if it is still where `pim-ssh init` wrote it.",
		Example: "  " + breakglasskit.CustodiansExample + " --key /media/usb/recovery-key",
		Args:    cli.SomeArgs("FILE", breakglasskit.CustodiansExample),
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted, err := readCustodians(args)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("needed") {
				needed = 0
			} else if needed < 2 {
				return cli.Usage("--needed 2", "--needed must be at least 2: otherwise one stolen key would open every host")
			}
			return setCustodians(cmd.Context(), env, flags, wanted, needed)
		},
	}

	cmd.Flags().IntVar(&needed, "needed", 0, "`N` custodians must act together (default: as now, and at least 2)")
	cmd.Flags().StringArrayVar(&flags.CustodianKeys, "key", nil, "sign with the key in `FILE`: a current custodian's, or your own (repeatable)")
	flags.Add(cmd)
	return cmd
}

// readCustodians reads the custodians' public keys. Each custodian is named after their file, without ".pub".
func readCustodians(files []string) (map[policy.CustodianName]statement.Key, error) {
	custodians := map[policy.CustodianName]statement.Key{}
	for _, file := range files {
		found, err := cli.PublicKeys(file)
		if err != nil {
			return nil, err
		}
		name, err := policy.ParseCustodianName(strings.TrimSuffix(filepath.Base(file), ".pub"))
		switch _, twice := custodians[name]; {
		case err != nil:
			return nil, cli.Usage("rename the file to NAME.pub", "%v", err)
		case twice:
			return nil, cli.Usage(breakglasskit.CustodiansExample, "two files are named %s", name)
		case len(found) != 1:
			return nil, cli.Invalid(breakglasskit.CustodiansExample, "%s has %d keys, but a custodian has one", file, len(found))
		}
		custodians[name] = found[0].Key
	}
	return custodians, nil
}

// setCustodians proposes a policy revision that replaces all custodians. The "needed" argument is how many of them must
// act together. If it is 0, the policy's current number is used, with a minimum of 2.
func setCustodians(ctx context.Context, env *cli.Env, flags cli.EditFlags,
	wanted map[policy.CustodianName]statement.Key, needed int) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}

	current := c.Policy().Breakglass
	if needed == 0 {
		needed = 2
		if current != nil {
			needed = max(needed, current.Needed)
		}
	}
	if len(wanted) < needed {
		return cli.Usage(breakglasskit.CustodiansExample, "%d custodians must act together, so give at least %[1]d public keys: the list "+
			"replaces all current custodians", needed)
	}

	flags.CustodianKeys = c.TakeOwnKey(ctx, flags.CustodianKeys)
	recovery, _ := breakglasskit.FindRecoveryKey(ctx, env, current) // if it is unreadable, the user can pass --key
	if len(flags.CustodianKeys) == 0 && recovery != "" {
		flags.CustodianKeys = []string{recovery}
	}

	outcome, err := policyedit.Edit(ctx, c, flags, func(e *policyfile.Editor, doc *policy.Document) error {
		e.Set(strconv.Itoa(needed), "breakglass", "needed")
		for _, name := range lists.SortedKeys(wanted) {
			if doc.Custodians()[name] != wanted[name] {
				e.Set(policyfile.Word(wanted[name]), "breakglass", "custodians", string(name))
			}
		}
		for name := range doc.Custodians() {
			if _, stays := wanted[name]; !stays {
				e.Remove("breakglass", "custodians", string(name))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	if err := outcome.Print(env); err != nil {
		return err
	}
	if outcome.InForce() {
		env.Term.Info("keep the old keys until pim-ssh breakglass drill HOST succeeds with the new ones: a host that is " +
			"offline still accepts only the old keys")
		env.Term.Info("next, create the kit for the new custodians:")
		env.Term.Info("pim-ssh breakglass kit")
	}
	return nil
}
