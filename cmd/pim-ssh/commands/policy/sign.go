package policy

import (
	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

const custodianUsage = "sign as the custodian `NAME`, using their break-glass key"

func signCommand(env *cli.Env) *cobra.Command {
	var flags policyedit.RevisionFlags
	cmd := &cobra.Command{
		Use:   "sign FILE",
		Short: "sign a policy.yaml and write the signed policy file",
		Long: "Checks FILE, shows what changes, signs the policy with your steward key, and writes the signed\n" +
			"policy file that `pim-ssh policy propose` and `pim-ssh login` read. Stewards are the users who\n" +
			"sign the policy. Once brokers are running, `pim-ssh policy propose` does the same without a file.\n\n" +
			"If more stewards must sign, the file name ends in .partial. The next steward runs\n" +
			"`pim-ssh policy sign FILE.partial`, reviews the same changes and confirms.\n\n" +
			"A change to breakglass must also be signed by custodians, who sign the same file with --custodian.\n" +
			"If the stewards' keys are lost, the number of custodians required for break-glass can sign instead.\n" +
			"Such a revision takes effect after the delay set in the policy.",
		Example: "  # Start a new deployment\n" +
			"  pim-ssh policy sign policy.yaml --first --out chain\n\n" +
			"  # Sign and publish the next revision\n" +
			"  pim-ssh policy sign policy.yaml --out chain && pim-ssh policy propose chain\n\n" +
			"  # Add a custodian's signature\n" +
			"  pim-ssh policy sign chain.partial --custodian c1 --key /media/usb/c1",
		Args: cli.OneArg("FILE", "pim-ssh policy sign policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.File = args[0]
			return policyedit.SignFile(cmd.Context(), env, flags)
		},
	}

	set := cmd.Flags()
	set.BoolVar(&flags.First, "first", false, "start a new deployment with this file as its first revision")
	set.StringVar(&flags.Chain, "chain", "", "the `CHAINFILE` that the new revision follows (default: that of the "+
		"deployment you joined)")
	set.StringVar(&flags.Person, "user", "",
		"sign as this `USER`, who must be a steward (default: the user who joined, or else the steward whose key is "+
			"in the ssh-agent)")
	set.StringVar(&flags.Custodian, "custodian", "", custodianUsage)
	flags.AddIfRevision(cmd)
	flags.AddProposeFlags(cmd)
	cmd.Flags().StringVar(&flags.Out, "out", "", "write the signed policy to `FILE` (default: policy.chain)")
	return cmd
}
