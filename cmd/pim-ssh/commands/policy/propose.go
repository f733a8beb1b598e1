package policy

import (
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func proposeCommand(env *cli.Env) *cobra.Command {
	var flags policyedit.RevisionFlags
	cmd := &cobra.Command{
		Use:   "propose [FILE]",
		Short: "sign a policy.yaml and publish it, or send it to other stewards",
		Long: "Reads FILE (default: policy.yaml), shows what changes, asks you to confirm, signs it with your\n" +
			"steward key and sends it to the brokers. Stewards are the users who sign the policy.\n\n" +
			"If your signature is enough, the revision takes effect immediately. Otherwise it waits in the other\n" +
			"stewards' inbox for up to 7 days, and they sign it with `pim-ssh policy approve`. If the policy has\n" +
			"stewards.delay, most revisions then wait for that long, and any steward can stop them.\n\n" +
			"A comment in FILE names the revision that it came from, and is updated. If FILE would undo a later\n" +
			"change, you are asked. With --yes or without a terminal, the command then exits with 7.\n\n" +
			"FILE can also be a signed policy file from `pim-ssh policy sign`, which is published as it is.",
		Example: "  pim-ssh policy status\n  $EDITOR policy.yaml\n  pim-ssh policy propose",
		Args:    cli.AtMostOneArg("FILE", "pim-ssh policy propose policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return policyedit.ProposeFile(cmd.Context(), env, policyedit.SourcePath(env, strings.Join(args, "")), flags)
		},
	}
	flags.AddIfRevision(cmd)
	flags.AddProposeFlags(cmd)
	return cmd
}

func renewCommand(env *cli.Env) *cobra.Command {
	var flags policyedit.RevisionFlags
	var expires string
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "propose the current policy again with a new expiry date",
		Long: "Works like `pim-ssh policy propose`, but changes only the expiry date. You can also use it after the\n" +
			"policy has expired. The policy keeps its term: one that was signed for 180 days gets another 180.\n" +
			"A renewal does not wait for stewards.delay.",
		Example: "  pim-ssh policy renew\n" +
			"  pim-ssh policy renew --expires 30d",
		Args: cli.NoArgs("pim-ssh policy renew"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			lifetime, err := cli.ParseDuration(expires)
			isChosen := cmd.Flags().Changed("expires")
			if isChosen && err != nil {
				return err
			}

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			if err := policyedit.CheckSteward(c); err != nil {
				return err
			}

			file := policyfile.File{Document: *c.Policy(), Lifetime: lifetime, HasLifetime: isChosen}
			// Do not copy the Pins field, which lists the hosts that former operators enrolled. Once published, that
			// list applies under all later revisions too.
			file.Document.Pins = nil
			flags.IsEdit = true
			flags.ChoseTerm = isChosen
			return policyedit.Propose(cmd.Context(), c, c.Chain(), file, flags)
		},
	}

	cmd.Flags().StringVar(&expires, "expires", "", "how long the policy stays valid, as a `DURATION` from now "+
		"(default: its current term)")
	flags.AddProposeFlags(cmd)
	return cmd
}
