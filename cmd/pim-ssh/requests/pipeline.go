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
		Short: "in a CI job: get a grant by the job's own token, with no stored secret",
		Long: "Makes a key, gets a token that commits to it, asks for the role as a machine of the policy, and waits.\n" +
			"Then plain ssh works, and later commands of the job act as that machine. On GitHub Actions and\n" +
			"Forgejo it gets the token by itself. Elsewhere --token-command prints one, whose audience must be\n" +
			"$PIM_SSH_AUDIENCE. On stdout it prints what pim-ssh request does.",
		Example: "  pim-ssh pipeline web-deploy@tier=web --chain deploy/chain --for 15m --why \"release 7\"",
		Args:    cli.OneArg("ROLE[@SCOPE]", "pim-ssh pipeline --help"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runPipeline(cmd.Context(), env, args[0], job, request)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&job.ChainFile, "chain", "", "the chain `FILE` that a steward hands out (default: what this account joined)")
	flags.StringVar((*string)(&job.Machine), "machine", "", "the `MACHINE` that this job is (default: the one whose claims it has)")
	flags.StringVar(&job.TokenCommand, "token-command", "", "a shell `COMMAND` that prints the job's token")
	flags.StringVar(&request.duration, "for", "", "how long the window is: a `DURATION` (default: the role's own)")
	flags.StringVar(&request.reason, "why", "", "the reason, in a `TEXT` that approvers read")
	flags.StringVar(&request.ticket, "ticket", "", "the ticket `T` that belongs to it")
	flags.StringVar(&request.timeout, "timeout", "", "stop waiting for approvers after a `DURATION` (default: when the request expires)")
	return cmd
}

func runPipeline(ctx context.Context, env *cli.Env, subject string, job login.Job, request requestFlags) (err error) {
	if job.Role, _, err = parseScope(subject); err != nil {
		return err
	}
	if request.reason == "" {
		return cli.Usage(fmt.Sprintf("pim-ssh pipeline %s --why \"…\"", subject), "say why: the record keeps the reason")
	}
	if err := job.SignIn(ctx, env); err != nil {
		return err
	}
	if err := login.SetUpJob(ctx, env); err != nil {
		return err
	}
	return runRequest(ctx, env, subject, request)
}
