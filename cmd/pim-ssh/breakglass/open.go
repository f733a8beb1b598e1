package breakglass

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/cmd/pim-ssh/cli"
)

func openCommand(env *cli.Env) *cobra.Command {
	var flags entryFlags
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

func open(ctx context.Context, env *cli.Env, host, address string, flags entryFlags) error {
	names := []string{host}
	if flags.via != "" && !strings.Contains(flags.via, "@") {
		names = append(names, flags.via)
	}
	c, err := env.Offline()
	if err != nil {
		return err
	}
	if known, _ := c.KnownHosts(host); len(known) == 0 { // it may have just joined
		limited, cancel := context.WithTimeout(ctx, 15*time.Second)
		refreshHosts(limited, env)
		cancel()
	}
	k, err := newKit(ctx, env, names)
	if err != nil {
		return err
	}
	if address != "" {
		address, err = hostaddr.Parse(cli.KeepPort(address, k.hosts[0].addresses))
		if err != nil {
			return cli.Usage("--address 10.0.0.5:2222", "%v", err)
		}
		k.hosts[0].addresses = []string{address}
	}
	if len(k.hosts) > 1 {
		flags.via = string(k.hosts[1].name)
	}
	a, err := gatherCustodians(ctx, env, k, flags)
	if err != nil {
		return err
	}
	defer a.close()
	env.Term.Info("using the keys of %s to log in to %s. To become root, run: sudo -i. The session is limited to %s",
		cli.List(a.chosen()),
		k.hosts[0].name, cli.Duration(k.Longest))
	cmd := a.ssh(ctx, a.chosen(), k.hosts[0].name)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, env.Stdout, env.Stderr
	err = cmd.Run()
	var ended *exec.ExitError
	if errors.As(err, &ended) && ended.ExitCode() == sshFailed {
		return cli.Denied("see page.txt in the kit for what ssh's errors mean: pim-ssh breakglass kit "+host,
			"ssh could not log in, or lost the connection; if the host has moved, add --address ADDRESS")
	}
	if errors.As(err, &ended) {
		return nil // the exit code of the last command in that shell
	}
	return err
}

// sshFailed is the exit code of ssh itself. Any other is that of the command on the host.
const sshFailed = 255
