package requests

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/login"
)

// PipelineCommand is pim-ssh pipeline.
func PipelineCommand(env *cli.Env) *cobra.Command {
	var job login.Job
	var request requestFlags
	cmd := &cobra.Command{
		Use:   "pipeline ROLE[@SCOPE]",
		Short: "get access from a CI job, without a stored secret",
		Long: "This creates a key, gets an OIDC token that is bound to it, requests the role as one of the policy's\n" +
			"workload identities (machines), and waits for the grant. After that, plain ssh works, and later\n" +
			"commands in the job use the same identity. The output is the same as for pim-ssh request.\n\n" +
			"On GitHub Actions and Forgejo, the token is fetched automatically. On other systems, use\n" +
			"--token-command to print a token whose audience is $PIM_SSH_AUDIENCE.",
		Example:           "  pim-ssh access pipeline web-deploy@tier=web --chain deploy/chain --for 15m --why \"release 7\"",
		Args:              cli.OneArg("ROLE[@SCOPE]", "pim-ssh access pipeline --help"),
		ValidArgsFunction: completeSubject(env, cli.Roles),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runPipeline(cmd.Context(), env, args[0], job, request)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&job.ChainFile, "chain", "", "the signed policy `FILE` from a steward (default: the deployment "+
		"that this account has joined)")
	flags.StringVar((*string)(&job.Machine), "machine", "", "the workload identity to use: a `MACHINE` in the policy "+
		"(default: the one that matches the token's claims)")
	flags.StringVar(&job.TokenCommand, "token-command", "", "a shell `COMMAND` that prints the job's token")
	flags.StringVar(&request.duration, "for", "", "how long you need access, as a `DURATION` (default: set by the role)")
	flags.StringVar(&request.reason, "why", "", "the reason for the request; approvers see this `TEXT`")
	flags.StringVar(&request.ticket, "ticket", "", "the `TICKET` that this request is for")
	flags.StringVar(&request.timeout, "timeout", "", "stop waiting for approval after this `DURATION` (default: when "+
		"the request expires)")
	return cmd
}

func runPipeline(ctx context.Context, env *cli.Env, subject string, job login.Job, request requestFlags) (err error) {
	if job.Role, _, err = parseScope(subject); err != nil {
		return err
	}
	if request.reason == "" {
		return cli.Usage(fmt.Sprintf("pim-ssh access pipeline %s --why \"…\"", quoteSubject(subject)),
			"a reason is required; it is kept in the audit log")
	}
	if err := job.SignIn(ctx, env); err != nil {
		return err
	}
	if err := login.SetUpJob(ctx, env); err != nil {
		return err
	}
	return runRequest(ctx, env, subject, request)
}
