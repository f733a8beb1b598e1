package breakglass

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

func openCommand(env *cli.Env) *cobra.Command {
	var flags sessionFlags
	var address string
	cmd := &cobra.Command{
		Use:   "open HOST",
		Short: "log in to a host with the custodians' keys",
		Long: "Collects the custodians' keys on this workstation from key files, security keys and ssh-agents, and\n" +
			"shows who is still missing. Once it has enough keys, it opens a shell on the host. Known hosts need\n" +
			"no broker. All users who are logged in to the host are notified, and the session is recorded.\n\n" +
			"A remote custodian can take part by logging in to this workstation with ssh -A and staying logged\n" +
			"in. If --via names an enrolled host without YOU@, break-glass access is used on that bastion too.\n\n" +
			"HOST may have been removed, if this computer saw it while it was enrolled.",
		Example: "  pim-ssh breakglass open db1 --key /media/usb/c1 --key /media/usb2/c2\n\n" +
			"  # Connect through a bastion, using your own login there\n" +
			"  pim-ssh breakglass open db1 --via alice@bastion --key /media/usb/c1",
		Args:              cli.OneArg("HOST", "pim-ssh breakglass open db1"),
		ValidArgsFunction: cli.CompleteFirst(env, savedHosts),
		RunE: func(cmd *cobra.Command, args []string) error {
			return open(cmd.Context(), env, args[0], address, flags)
		},
	}

	flags.addTo(cmd, env)
	cmd.Flags().StringVar(&address, "address", "", "connect to this `ADDRESS`, with an optional :PORT; the host key is still verified")
	return cmd
}

func open(ctx context.Context, env *cli.Env, host, address string, flags sessionFlags) error {
	k, err := kitToOpen(ctx, env, host, flags)
	if err != nil {
		return err
	}

	if address != "" {
		address, err = hostaddr.Parse(cli.KeepPort(address, k.Hosts[0].Addresses))
		if err != nil {
			return cli.Usage("--address 10.0.0.5:2222", "%v", err)
		}
		k.Hosts[0].Addresses = []string{address}
	}
	if len(k.Hosts) > 1 {
		flags.via = string(k.Hosts[1].Name)
	}

	a, err := gatherCustodians(ctx, env, k, flags)
	if err != nil {
		return err
	}
	defer a.close()

	limit := ""
	if k.Longest > 0 {
		limit = ". The session is limited to " + k.Longest.Text()
	}
	env.Term.Info("using the keys of %s to log in to %s. To become root, run: sudo -i%s", cli.List(a.chosen()), k.Hosts[0].Name, limit)

	cmd := a.ssh(ctx, a.chosen(), k.Hosts[0].Name)
	cmd.Stdin = os.Stdin
	cmd.Stdout = env.Stdout
	cmd.Stderr = env.Stderr
	err = cmd.Run()

	var ended *exec.ExitError
	if errors.As(err, &ended) && ended.ExitCode() == sshFailed {
		return cli.Denied("see page.txt in the kit for what ssh's errors mean: pim-ssh breakglass kit "+host,
			"ssh could not log in, or lost the connection; if the host has moved, add --address ADDRESS")
	}
	if errors.As(err, &ended) {
		return nil // any other exit code comes from the remote shell's last command
	}
	return err
}

// kitToOpen returns a break-glass kit for logging in to host, which is the kit's first host. If --via names a bastion
// without a user name, the bastion needs a break-glass login too, and is the kit's second host.
func kitToOpen(ctx context.Context, env *cli.Env, host string, flags sessionFlags) (breakglasskit.Kit, error) {
	c, err := env.Offline()
	if err != nil && len(flags.keys) > 0 {
		env.Term.Warn("%s", err)
		return kitFromKeys(ctx, env, host, flags.keys)
	}
	if err != nil {
		return breakglasskit.Kit{}, err
	}

	if known, _ := c.KnownHosts(host); len(known) == 0 { // the host may have enrolled since the last update
		limited, cancel := context.WithTimeout(ctx, 15*time.Second)
		_, _ = refreshHosts(limited, env)
		cancel()
	}

	names := []string{host}
	if flags.via != "" && !strings.Contains(flags.via, "@") {
		names = append(names, flags.via)
	}
	k, err := breakglasskit.New(ctx, env, names)
	// If this computer has no saved hosts, build a minimal kit from the --key files. For example, a user with a new SSH
	// key cannot fetch the list of hosts until the policy lists that key.
	if errors.Is(err, breakglasskit.ErrNoKnownHosts) && len(flags.keys) > 0 {
		return kitFromKeys(ctx, env, host, flags.keys)
	}
	return k, err
}

// kitFromKeys builds a minimal kit on a computer that knows no hosts. It assumes that the key files belong to
// custodians, and that there are enough of them.
func kitFromKeys(ctx context.Context, env *cli.Env, host string, files []string) (breakglasskit.Kit, error) {
	address, err := hostaddr.Parse(host)
	if err != nil {
		return breakglasskit.Kit{}, cli.Usage("pim-ssh breakglass open 203.0.113.5 --key FILE", "%v", err)
	}

	k := breakglasskit.Kit{Hosts: []breakglasskit.Host{{Name: statement.HostName(hostaddr.WithoutPort(address)), Addresses: []string{address}}}}
	k.Custodians = map[policy.CustodianName]statement.Key{}
	for _, path := range files {
		file, err := keys.OpenFile(ctx, env.Term, path)
		if err != nil {
			return breakglasskit.Kit{}, err
		}
		k.Needed++
		k.Custodians[policy.CustodianName(fmt.Sprint("custodian", k.Needed))] = file.Key
	}
	env.Term.Warn("this computer knows no enrolled hosts, so ssh needs the host's address, and asks you to confirm its key")
	return k, nil
}

// sshFailed is the exit code with which ssh reports its own errors. Any other code comes from the remote command.
const sshFailed = 255
