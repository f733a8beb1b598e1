package requests

import (
	"cmp"
	"context"
	"crypto"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/sso"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

const runExample = "pim-ssh run root@db1 --why INC-42 -- 'journalctl -u shop --since -1h | tail -50'"

// RunCommand is pim-ssh run.
func RunCommand(env *cli.Env) *cobra.Command {
	var flags requestflow.RequestFlags
	var role, inputFile string
	var isNotSecret bool
	cmd := &cobra.Command{
		Use:   "run ACCOUNT@HOST -- COMMAND",
		Short: "request one command, and run it once it is approved",
		Long: "Approvers sign the exact text and input, and the host runs only that: once, with /bin/sh, and\n" +
			"without a terminal or the role's sudo. Its background jobs are then stopped. COMMAND is one line of\n" +
			"at most 1000 ASCII characters. Quote all of it, because its words are joined as ssh joins them.\n\n" +
			"Input is at most 16 KiB of UTF-8 text. It is not secret: like the command, it stays in the audit\n" +
			"log, and approvers, operators, stewards, auditors, brokers and the host can read it. Without\n" +
			"--input -, data on standard input is refused with 125, or gives 126 if it arrives after the start.\n\n" +
			"The exit code is the command's, but its own 125 becomes 126. After 125, nothing ran. After 255 or a\n" +
			"signal, it may have. Ctrl-C cancels the request, or ends the command.\n\n" +
			"If PIM_SSH_ERROR_FILE names a file, a failure is described there in JSON. After 125 with the kind\n" +
			"\"waiting\" or \"unavailable\", repeat the same target, text and input to use the same approval. After\n" +
			"255, the code is \"command-exited\", \"command-stopped\" or \"command-unknown\".",
		Example:           "  " + runExample + "\n  pim-ssh run root@web1 --why INC-7 --input fix.sh -- sh -se",
		Annotations:       map[string]string{cli.RefusedFlags: "json output"},
		ValidArgsFunction: cli.CompleteFirst(env, commandTargets),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return cli.Usage(runExample, "run takes a target, then --, and then the command")
			}
			command, err := readCommand(strings.Join(args[1:], " "), inputFile, isNotSecret)
			if err != nil {
				return err
			}
			return runOnce(cmd.Context(), env, args[0], command, statement.RoleName(role), flags)
		},
	}
	flags.Register(cmd)
	cmd.Flags().Lookup("no-wait").Usage = "do not wait for a decision; repeat the command later"
	cmd.Flags().StringVar(&role, "role", "", "the `ROLE` to request (default: the one that needs the fewest approvals)")
	cmd.Flags().StringVar(&inputFile, "input", "", "give the command the text in `FILE`, or - for standard input; approvers sign it too")
	cmd.Flags().BoolVar(&isNotSecret, "not-secret", false, "accept a command or input that looks like a password or a private key")
	cmd.InitDefaultHelpFlag()
	help := cmd.Flags().Lookup("help")
	help.Value = runHelp{help.Value, cmd}
	return cmd
}

// runHelp is the value of run's --help flag. Without it, "run root@db1 df -h" would exit with 0, as if df had run.
type runHelp struct {
	pflag.Value
	cmd *cobra.Command
}

func (h runHelp) Set(value string) error {
	if h.cmd.Flags().NArg() > 1 {
		return errors.New("put -- before the command")
	}
	return h.Value.Set(value)
}

// RunExitCode returns the exit code of pim-ssh run, for which every failure of our own, apart from a signal, means
// that nothing ran.
func RunExitCode(err error) int {
	if err == nil || errors.As(err, new(*cli.CommandFailed)) || errors.As(err, new(*cli.Interrupted)) {
		return cli.ExitCode(err)
	}
	return statement.ExitNotRun
}

func runOnce(ctx context.Context, env *cli.Env, login string, command statement.Command, role statement.RoleName,
	flags requestflow.RequestFlags) (err error) {
	env.WriteErrorFile(nil) // in case this process is killed
	if flags.Reason == "" && !env.MayAsk() {
		return cli.Usage(runExample, "a reason is required; approvers read it before they decide")
	}
	if env.JSON() {
		return cli.Usage("pim-ssh status --json", "run has no JSON, because its output is the command's")
	}
	if err := openssh.CheckNoInput(); err != nil {
		return err
	}
	timeout, err := flags.LongestWait(statement.Day)
	if err != nil {
		return err
	}

	ctx, stop := untilCancelled(ctx)
	defer stop()
	defer func() {
		if err != nil && ctx.Err() != nil { // the caller's context may not have seen the signal yet, and never sees SIGHUP
			err = &cli.Interrupted{While: err}
		}
	}()
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	target, err := openssh.FindTarget(ctx, c, login)
	if err != nil {
		return err
	}

	command.Account = target.Account
	run := commandRun{c: c, target: target, command: command, flags: flags, timeout: timeout}
	unlock, err := run.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := run.request(ctx, role); err != nil {
		return err
	}

	err = run.awaitAndRun(ctx)
	switch late, isLate := errors.AsType[*cli.TimedOut](err); {
	case isLate:
		late.Hint = "to keep waiting, repeat this command; to give up: pim-ssh cancel " + cli.ShortID(run.filed.ID())
		requestflow.RememberTimeout(c, run.filed)
	case run.mayHaveRun && ctx.Err() == nil:
		// Keep the grant. Returning it would end a command that is still running, and let a retry run it again.
		if !errors.As(err, new(*cli.CommandFailed)) {
			c.Term.Warn("%s", err)
		}
		return &cli.CommandFailed{Code: statement.ExitUnknown, Why: run.howItEnded(ctx), Request: run.filed.ID()}
	case broker.KindOf(err) == broker.Unavailable && ctx.Err() == nil:
		requestflow.RememberTimeout(c, run.filed) // a retry can use the same approval
	case err != nil && broker.ReasonOf(err).Code == "request-denied": // ending it too would only log two refusals
		requestflow.ForgetTimeout(c, run.filed.ID())
	default:
		run.end(ctx)
	}
	return err
}

// commandRun is one call of pim-ssh run.
type commandRun struct {
	c       *cli.Connection
	target  openssh.Target
	command statement.Command
	flags   requestflow.RequestFlags
	timeout time.Duration
	filed   client.Request
	private crypto.Signer // the key that the request names; nil if an earlier call made the request
	// mayHaveRun is true while it is unknown whether the command has started, in this call or in another one.
	mayHaveRun bool
}

// request finds the user's request for the same command, if it is open or its denial is still to be reported. Otherwise
// it makes one.
func (r *commandRun) request(ctx context.Context, role statement.RoleName) error {
	c := r.c
	hosts := []statement.HostName{r.target.Host.Token.Name}
	isSame := func(other client.Request) bool {
		return other.Command == r.command && slices.Equal(other.Hosts, hosts) && cmp.Or(role, other.Role) == other.Role &&
			(other.Invalid == nil || other.State(c.Clock()) == api.Denied)
	}
	if same := requestflow.FindTimedOut(ctx, c, isSame); same != nil {
		c.Term.Info("resuming %s", requestflow.CurrentID(*same))
		r.filed = *same
		return nil
	}
	views, err := c.Read(ctx, (*api.Client).AllOwnRequests)
	if err != nil {
		return err
	}
	for _, view := range views {
		if view.Dossier.Ended != nil {
			continue
		}
		same, err := c.VerifyView(view)
		if err == nil && isSame(same) && c.Owns(same) && c.CanCertify(same) && requestview.IsOpen(same, c.Clock()) {
			c.Term.Info("resuming %s", requestflow.CurrentID(same))
			r.filed = same
			// Unless it is noted here, its call was killed, or runs on another computer.
			r.mayHaveRun = same.Grant != nil && !requestflow.HasTimedOut(c, same.ID())
			return nil
		}
	}

	if role, err = r.chooseRole(ctx, role); err != nil {
		return err
	}
	if err := requestflow.SignInToBeEligible(ctx, c, role, r.flags); err != nil {
		return err
	}
	body, err := requestflow.NewDraft(c, r.flags, role, hosts...)
	if err != nil {
		return err
	}
	body.Command = r.command
	body.Enrolled.Hosts = map[statement.HostName]client.Host{hosts[0]: r.target.Host}
	if err := requestflow.FinishDraft(ctx, c, &body); err != nil {
		return err
	}
	if err := requestflow.SignInToRequest(ctx, c, &body); err != nil {
		return err
	}
	if body.Code, err = totpcode.ForRequest(ctx, c, r.flags.Code, body.Request); err != nil {
		return err
	}

	if r.filed, r.private, err = requestflow.SubmitUninterrupted(ctx, c, body); err == nil && len(r.filed.Needs) > 0 {
		c.Term.Info("requested %s on %s; to approve it, an approver runs:\n  pim-ssh approve %s", requestview.Granted(r.filed),
			hosts[0], cli.ShortID(r.filed.ID()))
		requestflow.PrintMissingApprovals(c, r.filed)
	}
	return err
}

// chooseRole picks a role as plain ssh does. Without a terminal, that is the one that needs the fewest approvals.
func (r *commandRun) chooseRole(ctx context.Context, named statement.RoleName) (statement.RoleName, error) {
	if named != "" {
		return named, nil
	}
	roles := requestflow.RequestableOn(r.c, r.target.Host, r.target.Roles)
	switch {
	case len(roles) > 0 && r.c.MayAsk():
		return requestflow.ChooseRole(ctx, r.c, roles, nil)
	case len(roles) == 0 || r.c.Policy().Roles[roles[0]].Emergency:
		return "", cli.WithCode("not-eligible", cli.Missing("pim-ssh roles; an emergency role needs --role",
			"none of your roles gives the account %s on %s", r.command.Account, r.target.Host.Token.Name))
	}
	return roles[0], nil
}

func (r *commandRun) awaitAndRun(ctx context.Context) error {
	c := r.c
	if r.flags.NoWait && r.filed.State(c.Clock()) == api.Pending && len(r.filed.Needs) > 0 {
		return &cli.TimedOut{Request: r.filed.ID(), IsNoWait: true}
	}
	granted, err := requestflow.AwaitDecision(ctx, c, r.filed, r.timeout)
	if err != nil {
		return err
	}
	r.filed = granted

	if r.private == nil {
		if dir, err := openssh.CommandKeyDir(c.Env, granted.GrantID()); err == nil {
			_ = os.RemoveAll(dir) // an earlier call may have been killed, and left its key
		}
		if err := r.checkNotStarted(ctx); err != nil {
			return err
		}
		if r.private, _, err = c.NewGrantKey(); err != nil {
			return err
		}
	}
	key, err := statement.KeyOfPublic(r.private.Public())
	if err != nil {
		return err
	}
	certificate, err := c.Certificate(ctx, &granted, key)
	if err != nil {
		return err
	}

	requestflow.ForgetTimeout(c, granted.ID())
	code, err := openssh.RunCommand(ctx, c, r.target, *granted.Grant, r.private, certificate)
	if errors.Is(err, openssh.ErrNoLogin) {
		return r.whyNoLogin(ctx)
	}
	if err != nil {
		return err
	}
	r.mayHaveRun = code == statement.ExitUnknown
	if r.mayHaveRun {
		// Ctrl-C also goes to ssh, which can exit before the signal has cancelled ctx.
		backoff.Sleep(ctx, time.Second)
	}
	if !r.mayHaveRun && openssh.CheckNoInput() != nil {
		c.Term.Warn("the command ran without the data that has since arrived on standard input, and exited with %d", code)
		code = statement.ExitOwn125
	}
	if code == 0 {
		return nil
	}
	return &cli.CommandFailed{Code: code}
}

// end withdraws the request or returns the grant, also after Ctrl-C.
func (r *commandRun) end(ctx context.Context) {
	requestflow.ForgetTimeout(r.c, r.filed.ID())
	if err := sso.WithdrawOrEnd(ctx, r.c, r.filed.Dossier.Stem(), r.filed.Grant == nil, "pim-ssh run has ended"); err != nil {
		r.c.Term.Warn("%s is still open: %s; try: pim-ssh cancel %[1]s", requestflow.CurrentID(r.filed), err)
	}
}
