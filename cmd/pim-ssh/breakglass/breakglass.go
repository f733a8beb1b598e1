package breakglass

import (
	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh breakglass.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "breakglass",
		Short: "log in to hosts with several custodians' keys, when nothing else works",
		Long: "The policy names custodians, and how many of them are needed. Their keys together open the account\n" +
			"breakglass on every host that enforces. sshd alone checks them, so this works when brokers, agents,\n" +
			"DNS or clocks have failed. Nobody uses these keys for daily work. pim-ssh-breakglass(7) says how to\n" +
			"make, store and test them.",
	}
	cmd.AddCommand(keygenCommand(env), kitCommand(env), openCommand(env), drillCommand(env))
	return cli.Group(cmd)
}

// entryFlags are those of the commands that enter a host.
type entryFlags struct {
	keys []string
	via  string
}

func (f *entryFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.keys, "key", nil, "a custodian's key `FILE`; may be given several times")
	cmd.Flags().StringVar(&f.via, "via", "", "go through a `BASTION`: YOU@HOST with your own login there")
}

// custodiansOf returns the section of the pinned policy that names custodians.
func custodiansOf(c *cli.Connection) (*policy.Breakglass, error) {
	if b := c.Policy().Breakglass; b != nil {
		return b, nil
	}
	return nil, cli.Missing("pim-ssh breakglass keygen NAME, and its line in policy.yaml under breakglass:",
		"the policy names no custodians, so no host allows break-glass")
}
