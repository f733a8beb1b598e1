package breakglass

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
)

func openCommand(env *cli.Env) *cobra.Command {
	var flags entryFlags
	cmd := &cobra.Command{
		Use:   "open HOST",
		Short: "enter a host with custodians' keys, from one workstation",
		Long: "Says which custodians are still missing, takes their key files, security keys and ssh-agents, and\n" +
			"opens a shell on the host once it has enough keys. A remote custodian logs in to this workstation with\n" +
			"ssh -A and stays logged in. No broker is contacted. Everybody who is logged in on the host is told,\n" +
			"and the session is recorded. With --via HOST, an enrolled host without YOU@, the custodians enter that\n" +
			"bastion by break-glass too.",
		Example: "  pim-ssh breakglass open db1 --key /media/usb/c1",
		Args:    cli.OneArg("HOST", "pim-ssh breakglass open db1"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return open(cmd.Context(), env, args[0], flags)
		},
	}
	flags.addTo(cmd)
	return cmd
}

func open(ctx context.Context, env *cli.Env, host string, flags entryFlags) error {
	names := []string{host}
	if flags.via != "" && !strings.Contains(flags.via, "@") {
		names = append(names, flags.via)
	}
	k, err := newKit(ctx, env, names)
	if err != nil {
		return err
	}
	if len(k.hosts) > 1 {
		flags.via = string(k.hosts[1].name)
	}
	a, err := gatherCustodians(ctx, env, k, flags)
	if err != nil {
		return err
	}
	defer a.close()
	env.Term.Info("%s open %s. Become root with: sudo -i. The session ends after %s at the latest",
		cli.List(a.chosen()),
		k.hosts[0].name, cli.Duration(k.Longest))
	cmd := a.ssh(ctx, a.chosen(), k.hosts[0].name)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, env.Stdout, env.Stderr
	err = cmd.Run()
	var ended *exec.ExitError
	if errors.As(err, &ended) && ended.ExitCode() == sshFailed {
		return cli.Denied("the kit's page.txt explains ssh's errors: pim-ssh breakglass kit "+host,
			"ssh could not log in, or lost the connection")
	}
	if errors.As(err, &ended) {
		return nil // the exit code of the last command in that shell
	}
	return err
}

// sshFailed is the exit code of ssh itself. Any other is that of the command on the host.
const sshFailed = 255
