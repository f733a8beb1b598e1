package commands

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/commands/requests"
	"pim-ssh/cmd/pim-ssh/openssh"
)

// Run runs one command and returns the exit code.
func Run(env *cli.Env, args []string) int {
	ctx, stop := interruptible(context.Background())
	defer stop()
	env.OpenTerminal()
	env.KeepOwner()

	root := commandsFor(env, args)
	root.SetArgs(hostFirst(args))
	patience := cleanupTime
	exitCode := cli.ExitCode
	switch cmd, _, _ := root.Find(args); cmd.Name() { // an unknown command is reported below
	case "pipeline":
		patience = requests.PipelineCleanupTime
	case "run":
		patience = requests.PipelineCleanupTime
		exitCode = requests.RunExitCode
	}

	finished := make(chan error, 1)
	go func() { finished <- root.ExecuteContext(ctx) }() // if await gives up, this goroutine ends with the process
	err := cli.Cause(await(ctx, finished, patience))
	if err == nil || errors.Is(err, cli.ErrIncomplete) { // both promise that the results were written
		err = cmp.Or(env.Results.Err(), err)
	}

	env.ShowError(err)
	env.SaveRefusal(err)
	env.WriteErrorFile(err)
	openssh.UpdateHostList(env)
	// During one login, ssh runs "pim-ssh match" and then "pim-ssh known-hosts". Skip the warning in the second, so
	// that it does not appear twice.
	if env.Command != "known-hosts" {
		openssh.WarnIfMoved(env)
	}
	return exitCode(err)
}

// hostFirst reorders the arguments of "pim-ssh access ssh", so that "-p 22 db1" becomes "db1 -p 22".
// openssh.MoveHostFirst does the work. This function only steps over a leading "access" or "--profile NAME".
func hostFirst(args []string) []string {
	command := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	isProfile := command > 0 && args[command-1] == "--profile"
	isAccess := command >= 0 && args[command] == "access"
	if isProfile || isAccess {
		return slices.Concat(args[:command+1], hostFirst(args[command+1:]))
	}
	return openssh.MoveHostFirst(args)
}

// cleanupTime is how long a command may take to clean up after Ctrl-C. The limit is needed because a call to an
// ssh-agent that is waiting for a security key touch cannot be interrupted.
const cleanupTime = 2 * time.Second

// await waits for the command to finish. After Ctrl-C, it waits no longer than patience.
func await(ctx context.Context, finished <-chan error, patience time.Duration) error {
	select {
	case err := <-finished:
		if err != nil && ctx.Err() != nil {
			return &cli.Interrupted{While: err}
		}
		return err
	case <-ctx.Done():
	}

	select {
	case err := <-finished:
		if err == nil {
			return nil
		}
		return &cli.Interrupted{While: err}
	case <-time.After(patience):
		return &cli.Interrupted{While: cli.ErrInterrupted}
	}
}

// interruptible returns a context that is cancelled with cli.ErrInterrupted at the first SIGINT or SIGTERM. A second
// signal kills the process.
func interruptible(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		select {
		case <-signals:
			signal.Stop(signals)
			cancel(cli.ErrInterrupted)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { signal.Stop(signals); cancel(nil) }
}
