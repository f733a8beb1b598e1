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

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh access ssh.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ssh [ACCOUNT@]HOST [SSH-ARGUMENTS…]",
		Short: "connect to a host with ssh, using an active grant",
		Long: "Finds your active grant for ACCOUNT on HOST, makes its certificate available to ssh, and runs ssh.\n" +
			"The host's key is checked against the key that was signed when the host was enrolled. You can put\n" +
			"ssh's own options before or after the host.\n\n" +
			"After pim-ssh account setup, plain ssh does the same.",
		Example: "  pim-ssh access ssh postgres@db1\n\n" +
			"  # Pass an option to ssh, and run a command\n" +
			"  pim-ssh access ssh postgres@db1 -v -- psql -l\n\n" +
			"  # Copy a file\n" +
			"  rsync -e 'pim-ssh access ssh' dump.sql postgres@db1:",
		ValidArgsFunction: cli.CompleteFirst(env, destinations),
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage("pim-ssh access ssh postgres@db1", "a host is required")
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
	account, asked = cmp.Or(account, accountIn(rest)), hostaddr.Canonical(asked)
	repairShell(ctx, env)
	a, err := newAttempt(env, sshProcess{os.Getpid(), append([]string{destination}, rest...)}, true)
	if err != nil {
		return err
	}
	id, err := a.confirmed(ctx, func() (identity, error) {
		if id, err := a.offlineIdentity(asked, statement.Account(account)); err == nil && id.grant == nil {
			return a.ownIdentity(ctx, id.account)
		} else if err == nil {
			return id, nil
		}
		return a.onlineIdentity(ctx, asked, statement.Account(account))
	})
	if err != nil {
		return err
	}
	options := a.offer(id)
	if id.grant == nil {
		options = a.withoutGrants(ctx)
	}
	options = append(options, stayInProfile(env, a.host.Token.Name)...)
	knownHosts, err := a.logins.knownHostsOption(ctx, a.host)
	if err != nil {
		return err
	}
	args := sshArguments(a.host, id.account, knownHosts, options)
	UpdateHostList(env)
	_ = a.logins.notePrepared(a.ssh.pid, id.account) // else ssh's Match exec asks the brokers once more
	return cli.Exec("ssh", "install the OpenSSH client; on Debian: apt install openssh-client", append(args, rest...))
}

// splitLogin splits [ACCOUNT@]HOST at the last @, as ssh does.
func splitLogin(destination string) (account, host string) {
	at := strings.LastIndex(destination, "@")
	return destination[:max(at, 0)], destination[at+1:]
}

// offlineIdentity asks no broker, where host, grant and certificate were all verified before. So an open window works
// with every broker dead.
func (a *attempt) offlineIdentity(asked string, account statement.Account) (identity, error) {
	known, err := a.KnownHosts(asked)
	if err != nil {
		return identity{}, err
	}
	if a.host, err = cli.FindHost(known, asked); err != nil {
		return identity{}, err
	}
	return savedIdentity(a.Connection, a.host, account)
}

// onlineIdentity goes by what brokers show now.
func (a *attempt) onlineIdentity(ctx context.Context, asked string, account statement.Account) (identity, error) {
	if err := a.allowQuestions(ctx); err != nil {
		return identity{}, err
	}
	if err := a.Update(ctx); err != nil {
		return identity{}, err
	}
	found, err := a.FindHosts(ctx, api.HostFilter{AnswersTo: []string{asked}})
	if err != nil {
		return identity{}, err
	}
	if a.host, err = cli.FindHost(found.Hosts, asked); err != nil {
		return identity{}, cmp.Or(a.CheckNotRemoved(asked), cli.NotEnrolled(asked, a.SavedHostNames("")))
	}
	return collectIdentity(ctx, a.Connection, a.host, account)
}

// sshArguments tells ssh where the host is, how it learns its key, and what to offer. Of two values ssh takes the first.
func sshArguments(host client.Host, account statement.Account, knownHosts string, offer []string) []string {
	address, port := cli.HostAddress(host)
	options := slices.Concat([]string{knownHosts}, strictHostKeys, offer, []string{"UserKnownHostsFile /dev/null",
		"GlobalKnownHostsFile /dev/null", "HostKeyAlias " + string(host.Token.Name), "HostName " + address})
	var args []string
	for _, option := range options {
		args = append(args, "-o", option)
	}
	if port != "" {
		args = append(args, "-p", port)
	}
	return append(args, fmt.Sprintf("%s@%s", account, host.Token.Name))
}

// knownHostsCommand makes ssh ask this program for a host's keys.
func knownHostsCommand(program string) string {
	return "KnownHostsCommand " + quotePath(program) + " known-hosts %H"
}

// strictHostKeys make ssh learn no other keys.
var strictHostKeys = []string{"StrictHostKeyChecking yes", "UpdateHostKeys no", "VerifyHostKeyDNS no"}

// quotePath writes a path as one word of ssh_config(5).
func quotePath(path string) string { return `"` + filepath.ToSlash(path) + `"` }
