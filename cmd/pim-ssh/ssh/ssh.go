package ssh

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// Command is pim-ssh ssh.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ssh [ACCOUNT@]HOST [SSH-ARGUMENTS…]",
		Short: "ssh to a host under a live grant",
		Long: "Finds the live grant for ACCOUNT on HOST, makes sure that ssh finds its certificate, and becomes\n" +
			"ssh, which checks the host's key against the one that operators signed for. ssh's own options go\n" +
			"before or after the host. Plain ssh does the same after pim-ssh setup.",
		Example: "  pim-ssh ssh postgres@db1\n  pim-ssh ssh postgres@db1 -v -- psql -l\n" +
			"  rsync -e 'pim-ssh ssh' dump.sql postgres@db1:",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage("pim-ssh ssh postgres@db1", "name a host")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return login(cmd.Context(), env, args[0], args[1:])
		},
	}
	cmd.Flags().SetInterspersed(false)
	return cmd
}

func login(ctx context.Context, env *cli.Env, destination string, rest []string) error {
	account, asked := splitLogin(destination)
	account = cmp.Or(account, accountIn(rest))
	c, err := env.Offline()
	if err != nil {
		return err
	}
	args, err := offlineArguments(c, asked, statement.Account(account))
	if err != nil {
		args, err = onlineArguments(ctx, env, asked, statement.Account(account))
	}
	if err != nil {
		return err
	}
	return cli.Exec("ssh", "apt install openssh-client", append(args, rest...))
}

// splitLogin splits [ACCOUNT@]HOST at the last @, as ssh does.
func splitLogin(destination string) (account, host string) {
	at := strings.LastIndex(destination, "@")
	return destination[:max(at, 0)], destination[at+1:]
}

// offlineArguments returns ssh's arguments without asking a broker, where host, grant and certificate were all verified
// before. So an open window works with every broker dead. The host knows whether the grant was revoked meanwhile.
func offlineArguments(c *cli.Connection, asked string, account statement.Account) ([]string, error) {
	known, err := c.KnownHosts(asked)
	if err != nil {
		return nil, err
	}
	host, err := hosts.Find(known, asked)
	if err != nil {
		return nil, err
	}
	id, err := savedIdentity(c, host, account)
	if err != nil {
		return nil, err
	}
	return sshArguments(host, id)
}

// onlineArguments returns ssh's arguments by what brokers show now.
func onlineArguments(ctx context.Context, env *cli.Env, asked string, account statement.Account) ([]string, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return nil, err
	}
	enrolled, err := c.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	host, err := hosts.Find(enrolled, asked)
	if err != nil {
		return nil, err
	}
	id, err := collectIdentity(ctx, c, host, account)
	if err != nil {
		return nil, err
	}
	return sshArguments(host, id)
}

// sshArguments tells ssh where the host is, which command knows its key, and the one identity to use.
func sshArguments(host client.Host, id identity) ([]string, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	address, port := hosts.Address(host)
	options := slices.Concat(hostKeyOptions(self), id.options(), []string{"UserKnownHostsFile /dev/null",
		"GlobalKnownHostsFile /dev/null", "HostKeyAlias " + string(host.Token.Name), "HostName " + address})
	var args []string
	for _, option := range options {
		args = append(args, "-o", option)
	}
	if port != "" {
		args = append(args, "-p", port)
	}
	return append(args, fmt.Sprintf("%s@%s", id.account, host.Token.Name)), nil
}

// hostKeyOptions make ssh ask this program for a host's keys, and learn no others.
func hostKeyOptions(program string) []string {
	return []string{"KnownHostsCommand " + quotePath(program) + " known-hosts %H", "StrictHostKeyChecking yes",
		"UpdateHostKeys no", "VerifyHostKeyDNS no"}
}

// quotePath writes a path as one word of ssh_config(5).
func quotePath(path string) string { return `"` + filepath.ToSlash(path) + `"` }
