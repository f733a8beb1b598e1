package ssh

import (
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/cmd/pim-ssh/cli"
)

// KnownHostsCommand is pim-ssh known-hosts.
func KnownHostsCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "known-hosts HOST",
		Short: "print an enrolled host's SSH keys (used by KnownHostsCommand)",
		Long: "After pim-ssh account setup, ssh runs this for you. The output is in known_hosts format.\n\n" +
			"It works offline, from the most recently fetched enrolments, and verifies each one: it must be\n" +
			"signed by the host, under a token that an operator of this deployment signed. Nothing is printed\n" +
			"for a host that is not enrolled.",
		Example: "  pim-ssh known-hosts db1",
		Args:    cli.OneArg("HOST", "pim-ssh known-hosts db1"),
		RunE: func(_ *cobra.Command, args []string) error {
			// ssh asks for every host, also for those that are not ours, and refuses the host if this command fails.
			if err := printKnownHosts(env, args[0]); err != nil && isOurs(env, args[0]) {
				return err
			}
			return nil
		},
	}
}

func isOurs(env *cli.Env, host string) bool {
	state, err := env.StateDir()
	return err == nil && client.HasSeenHost(state, host)
}

// printKnownHosts prints nothing for an unknown host.
func printKnownHosts(env *cli.Env, asked string) error {
	c, err := env.Offline()
	if err != nil {
		return err
	}
	hosts, err := c.KnownHosts(asked)
	if err != nil {
		return err
	}
	for _, host := range hosts {
		if host.AnswersTo(asked) {
			env.Term.Bytes([]byte(hostaddr.KnownHosts([]string{strings.ToLower(asked)}, host.Keys)))
		}
	}
	return nil
}
