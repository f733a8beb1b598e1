package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/sso"
	"pim-ssh/cmd/pim-ssh/term"
)

// PipelineCommand is pim-ssh access pipeline.
func PipelineCommand(env *cli.Env) *cobra.Command {
	var job sso.Job
	var request requestflow.RequestFlags
	cmd := &cobra.Command{
		Use:   "pipeline ROLE[@SCOPE] [-- COMMAND...]",
		Short: "get access from a CI job, without a stored secret",
		Long: "This creates a key, gets an OIDC token that is bound to it, requests the role as one of the policy's\n" +
			"workload identities (machines), and waits for the grant. After that, plain ssh works, and later\n" +
			"commands in the job use the same identity. The output is the same as for pim-ssh request.\n\n" +
			"With a COMMAND, this runs it, returns the grant, and exits with the command's exit code. If the job\n" +
			"is cancelled or the wait times out, the request or the grant is cancelled too.\n\n" +
			"On GitHub Actions and Forgejo, the token is fetched automatically. On other systems, use\n" +
			"--token-command to print a token whose audience is $PIM_SSH_AUDIENCE.",
		Example:           "  pim-ssh access pipeline web-deploy@tier=web --chain deploy/chain --for 15m --why \"release 7\"",
		Args:              pipelineArgs,
		ValidArgsFunction: completeSubject(env, cli.Roles),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runPipeline(cmd.Context(), env, args[0], args[1:], job, request)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&job.ChainFile, "chain", "", "the signed policy `FILE` from a steward (default: the deployment "+
		"that this account has joined)")
	flags.StringVar((*string)(&job.Machine), "machine", "", "the workload identity to use: a `MACHINE` in the policy "+
		"(default: the one that matches the token's claims)")
	flags.StringVar(&job.TokenCommand, "token-command", "", "a shell `COMMAND` that prints the job's token")
	flags.StringVar(&request.Duration, "for", "", "how long you need access, as a `DURATION` (default: set by the role)")
	flags.StringVar(&request.Reason, "why", "", "the reason for the request; approvers see this `TEXT`")
	flags.StringVar(&request.Ticket, "ticket", "", "the `TICKET` that this request is for")
	flags.StringVar(&request.Timeout, "timeout", "", "withdraw the request after this `DURATION` (default: when "+
		"the request expires)")
	return cmd
}

// pipelineArgs checks that the arguments have the form ROLE[@SCOPE] [-- COMMAND...].
func pipelineArgs(cmd *cobra.Command, args []string) error {
	const help = "pim-ssh access pipeline --help"
	if dash := cmd.ArgsLenAtDash(); dash > 0 {
		if dash == len(args) {
			return cli.Usage(help, "a command must follow --")
		}
		args = args[:dash]
	}
	return cli.OneArg("ROLE[@SCOPE]", help)(cmd, args)
}

func runPipeline(ctx context.Context, env *cli.Env, subject string, command []string, job sso.Job, request requestflow.RequestFlags) error {
	role, where, err := requestflow.ParseScope(subject)
	if err != nil {
		return err
	}
	if request.Reason == "" {
		return cli.Usage(fmt.Sprintf("pim-ssh access pipeline %s --why \"…\"", text.ShellLine(subject)),
			"a reason is required; it is kept in the audit log")
	}
	if len(command) > 0 { // catch a missing command before bothering an approver
		if _, err := exec.LookPath(command[0]); err != nil {
			return cli.Usage("give the path of an executable file after --", "cannot run the command: %v", err)
		}
	}

	job.Role = role
	c, err := job.SignIn(ctx, env)
	if err != nil {
		return err
	}
	if err := setUpSSHForJob(ctx, env); err != nil {
		return err
	}

	body, err := requestflow.DraftRequest(ctx, c, role, where, request)
	if err != nil {
		return err
	}
	if err := requestflow.CheckLimits(c, body); err != nil {
		return err
	}
	return requestAndRun(ctx, c, body, command)
}

// requestAndRun requests access, runs the command, and then gives the access up. If there is no command and no error,
// it leaves the grant open for the job's later steps.
func requestAndRun(ctx context.Context, c *cli.Connection, body requestflow.Draft, command []string) error {
	ctx, stop := untilCancelled(ctx)
	defer stop()

	var resumed broker.Stem
	// An earlier run of this CI step may have been killed, leaving its request pending.
	pending, _ := grants.FindPending(ctx, c, body.IsSame)
	if pending != nil {
		resumed = pending.Dossier.Stem()
	}

	err := cmp.Or(requestflow.RequestForJob(ctx, c, body, pending), c.Results.Err())
	if err == nil && len(command) > 0 {
		err = runJobCommand(ctx, c.Env, command)
	}

	if late, is := errors.AsType[*cli.TimedOut](err); is {
		late.Hint = "run the job again when an approver is available"
	}
	if ctx.Err() != nil {
		err = &cli.Interrupted{While: cli.ErrInterrupted}
	}
	if err != nil || len(command) > 0 {
		sso.CancelOwnRequests(ctx, c, resumed)
	}
	return err
}

// setUpSSHForJob configures ssh for a CI job, like pim-ssh login --setup, but prints only warnings.
func setUpSSHForJob(ctx context.Context, env *cli.Env) error {
	terminal := env.Term
	defer func() { env.Term = terminal }()
	env.Term = term.New(io.Discard, env.Stderr, term.Options{Quiet: true, NoInput: true})
	env.Term.Rewrite = env.InProfile
	home := filepath.Clean(env.Getenv("HOME"))
	// In containers, HOME often differs from the account's home directory, which is the one that ssh uses.
	if account, err := user.LookupId(strconv.Itoa(env.UID)); err == nil && filepath.Clean(account.HomeDir) != home {
		env.Term.Warn("HOME is %s, but ssh reads its configuration from %s; connect with pim-ssh access ssh, or with "+
			"ssh -F %s",
			home, account.HomeDir, filepath.Join(home, ".ssh", "config"))
	}
	return openssh.SetupForJob(ctx, env)
}
