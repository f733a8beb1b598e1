package sudo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/pam/module/wire"
)

// options are the flags of pim-ssh sudo.
type options struct{ account, reason, role, duration, timeout string }

// Command is pim-ssh sudo.
func Command(env *cli.Env) *cobra.Command {
	var typed options
	cmd := &cobra.Command{
		Use:   "sudo [FLAGS] COMMAND [ARGUMENTS…]",
		Short: "request a role that allows a command here, then run it",
		Long: "Run this on a host. It needs no key or configuration there. It finds a role that allows the command\n" +
			"and shows a code. On your workstation, run pim-ssh confirm CODE to request that role with your own\n" +
			"key. You get the whole role on this host until the grant ends, not only this command.\n\n" +
			"Once the request is granted, the command runs through sudo and its exit code is passed on. If you\n" +
			"already have an active grant that allows the command, it runs immediately.",
		Example: "  pim-ssh sudo systemctl restart postgresql\n" +
			"  pim-ssh sudo -u postgres --why \"INC-42 replica lag\" psql -c 'select 1'",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage("pim-ssh sudo systemctl restart postgresql", "a command is required")
			}
			return nil
		},
		DisableFlagsInUseLine: true, // the Use field already mentions the flags
		ValidArgsFunction:     completeCommands,
		RunE: func(cmd *cobra.Command, args []string) error {
			return run(cmd.Context(), env, args, typed)
		},
	}

	flags := cmd.Flags()
	flags.SetInterspersed(false)
	flags.StringVarP(&typed.account, "user", "u", "root", "run the command as this `ACCOUNT`")
	flags.StringVar(&typed.reason, "why", "", "the reason for the request; approvers see this `TEXT`")
	flags.StringVar(&typed.role, "role", "", "request this `ROLE` instead of the best match")
	flags.StringVar(&typed.duration, "for", "",
		"how long you need access: a `DURATION` such as 1h (default: set by the role)")
	flags.StringVar(&typed.timeout, "timeout", "1h",
		"stop waiting after this `DURATION`, so that a forgotten command does not start later")
	return cmd
}

func run(ctx context.Context, env *cli.Env, words []string, options options) error {
	path, err := findCommand(env, words[0])
	if err != nil {
		return err
	}
	timeout, err := cli.ParseDuration(options.timeout)
	if err != nil {
		return err
	}

	command := append([]string{path}, words[1:]...)
	question := wire.Ask{User: accountName(env), As: options.account, Command: wire.CommandLine(command),
		Role: options.role, Why: options.reason}
	if options.duration != "" {
		duration, err := cli.ParseDuration(options.duration)
		if err != nil {
			return err
		}
		question.For = strconv.FormatInt(int64(duration), 10)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, timeout.Std(), &cli.TimedOut{})
	defer cancel()
	if err := awaitPermission(ctx, env, question); err != nil {
		return err
	}
	return cli.Exec("sudo", "apt install sudo", append([]string{"-u", options.account, "--"}, command...))
}

// awaitPermission asks pim-hostd whether the user may run the command. If they need a grant first, it prints the code
// for pim-ssh confirm, and waits until the command is allowed.
func awaitPermission(ctx context.Context, env *cli.Env, question wire.Ask) error {
	answer, err := askHost(env, question)
	if err != nil {
		return err
	}
	if answer.Allow {
		return nil
	}
	if answer.Seconds == 0 {
		return hostRefusal(answer.Text)
	}

	code, role, _ := strings.Cut(answer.Text, " ")
	life := time.Duration(answer.Seconds) * time.Second
	env.Term.Warn("the role %s allows this; to request the whole role,\nrun this on your workstation within %s: pim-ssh confirm %s", role,
		statement.Seconds(answer.Seconds).Text(), statement.AskCode(code).Display())
	env.Term.Info("waiting …")
	question.Code = code
	return askUntilAllowed(ctx, env, question, time.After(life))
}

// hostRefusal converts a refusal from pim-hostd into an error with a hint. Every release of pim-hostd uses the form
// "pim-ssh: WHY; try: HINT". Text in any other form is shown whole, as an error without a hint.
func hostRefusal(text string) error {
	why, hint, _ := strings.Cut(strings.TrimPrefix(text, "pim-ssh: "), "; try: ")
	return cli.Denied(hint, "%s", cmp.Or(why, "the agent on this host refused the command"))
}

const (
	askInterval  = time.Second
	askFailures  = 30 // consecutive failures to tolerate, since the agent may be restarting for an upgrade
	agentTimeout = 2 * time.Second
)

// askUntilAllowed polls the agent every second until it allows the command. It prints the agent's reason for refusing
// whenever that changes.
func askUntilAllowed(ctx context.Context, env *cli.Env, question wire.Ask, codeExpired <-chan time.Time) error {
	again := time.NewTicker(askInterval)
	defer again.Stop()

	printed := ""
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-codeExpired:
			env.Term.Info("the code has expired; if you confirmed it, keep waiting; if not, press Ctrl-C and run this again")
			continue
		case <-again.C:
		}

		answer, err := askHost(env, question)
		switch {
		case err == nil && answer.Allow:
			return nil
		case err != nil && failures == askFailures:
			return err
		case err != nil:
			failures++
			continue
		case answer.Text != "" && answer.Text != printed:
			env.Term.Warn("%s", answer.Text)
			printed = answer.Text
		}
		failures = 0
	}
}

// askHost sends one question to this host's agent. It fails unless the agent runs as root.
func askHost(env *cli.Env, question wire.Ask) (wire.Answer, error) {
	answer, err := exchange(env, question)
	if err != nil {
		return wire.Answer{}, &broker.Error{Kind: broker.Unavailable,
			Msg:  fmt.Sprintf("cannot reach the agent on this machine: %v", err),
			Hint: "on a host: systemctl status pim-hostd; on a workstation: pim-ssh request ROLE --why \"…\"", Err: err}
	}
	return answer, nil
}

func exchange(env *cli.Env, question wire.Ask) (wire.Answer, error) {
	conn, err := net.DialTimeout("unix", env.HostAgent, agentTimeout)
	if err != nil {
		return wire.Answer{}, err
	}
	defer conn.Close()
	if err := errors.Join(conn.SetDeadline(env.Now().Add(agentTimeout)), checkRoot(conn.(*net.UnixConn))); err != nil {
		return wire.Answer{}, err
	}
	if err := wire.WriteQuestion(conn, &question); err != nil {
		return wire.Answer{}, err
	}
	return wire.ReadAnswer(conn)
}

// accountName returns the current account's name. It falls back to the environment for accounts that only a directory
// server knows. That is safe, because the agent checks the name against the caller's UID.
func accountName(env *cli.Env) string {
	if u, err := user.LookupId(strconv.Itoa(env.UID)); err == nil {
		return u.Username
	}
	return cmp.Or(env.Getenv("USER"), env.Getenv("LOGNAME"))
}

// securePath is where sudo looks for commands on Debian, whatever PATH says.
const securePath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// completeCommands provides shell completion for pim-ssh sudo. For the command name, it offers the programs in
// securePath. For that command's arguments, it lets the shell offer file names.
func completeCommands(_ *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 || strings.Contains(typed, "/") {
		return nil, cobra.ShellCompDirectiveDefault
	}
	var found []cobra.Completion
	for _, dir := range filepath.SplitList(securePath) {
		entries, _ := os.ReadDir(dir) // skip missing directories
		for _, entry := range entries {
			if strings.HasPrefix(entry.Name(), typed) {
				found = append(found, entry.Name())
			}
		}
	}
	return lists.SortedSet(found), cobra.ShellCompDirectiveNoFileComp
}

// findCommand returns the path of the file that sudo would run. It resolves symlinks in the directory part, because
// sudo rules name /usr/bin and /bin links to it.
func findCommand(env *cli.Env, name string) (string, error) {
	candidates := []string{name}
	if !strings.Contains(name, "/") {
		candidates = nil
		for _, dir := range filepath.SplitList(securePath + ":" + env.Getenv("PATH")) {
			if filepath.IsAbs(dir) {
				candidates = append(candidates, filepath.Join(dir, name))
			}
		}
	}

	for _, candidate := range candidates {
		info, err := os.Stat(candidate)
		if err != nil || info.IsDir() || info.Mode()&0o111 == 0 {
			continue
		}
		whole, err := filepath.Abs(candidate)
		if err != nil {
			return "", err
		}
		dir, err := filepath.EvalSymlinks(filepath.Dir(whole))
		return filepath.Join(dir, filepath.Base(whole)), err
	}
	return "", cli.Missing("pim-ssh sudo /full/path/to/command", "command not found: %s", name)
}
