package policy

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// chainJSON is what policy chain prints with -o json.
type chainJSON struct {
	File       string              `json:"file"`
	Deployment statement.Hash      `json:"deployment"`
	Policy     statement.PolicyRef `json:"policy"`
}

func chainCommand(env *cli.Env) *cobra.Command {
	var path string
	var proposed bool
	cmd := &cobra.Command{
		Use:   "chain",
		Short: "export the signed policy file for a new user or broker",
		Long: "Writes every revision up to the current one, in the format that `pim-ssh login` reads. The\n" +
			"file shows the whole policy. Send the deployment ID to the new user over a separate channel, so\n" +
			"that they can compare it.",
		Example: "  pim-ssh policy chain --out chain",
		Args:    cli.NoArgs("pim-ssh policy chain --out chain"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return writeChain(cmd.Context(), env, path, proposed)
		},
	}
	cmd.Flags().StringVar(&path, "out", "", "write the signed policy to `FILE` instead of standard output")
	cmd.Flags().BoolVar(&proposed, "proposed", false, "include the revision that is waiting, for "+
		"custodians who sign a file")
	return cmd
}

func writeChain(ctx context.Context, env *cli.Env, path string, proposed bool) error {
	connect := env.ConnectOrOffline
	if proposed {
		connect = env.Connect
	}
	c, err := connect(ctx)
	if err != nil {
		return err
	}

	proofs := c.Chain().Export()
	if proposed {
		next, err := nextToSign(ctx, c)
		if err != nil {
			return err
		}
		proofs = append(proofs, next)
	}

	data, err := client.FormatChainFile(proofs)
	if err != nil {
		return err
	}
	if path == "" {
		env.Term.Bytes(data)
		return nil
	}

	if err := policyedit.CheckReplaceable(path); err != nil {
		return err
	}
	if err := cli.WriteFile(path, data, 0o644); err != nil {
		return err
	}

	if env.JSON() {
		return env.Term.JSON(chainJSON{path, c.Chain().Deployment(), c.Chain().Ref()})
	}
	env.Term.Result("%s", path)
	if proposed {
		env.Term.Info("the remaining signers can sign it with: pim-ssh policy sign %s", path)
		return nil
	}
	env.Term.Info("the file contains revisions 1 to %d; the new user runs: pim-ssh login %s --setup", c.Chain().Ref().Revision, path)
	env.Term.Info("send them the deployment ID over a separate channel: %s", c.Chain().Deployment())
	if doc := c.Chain().Current(); len(doc.Pools) > 0 {
		env.Term.Info("new machines can enrol in a pool with this file until %s; rebuild images that contain it before then", doc.Expires)
	}
	return nil
}

// nextToSign returns the proposed revision that still needs signatures. If there is none, it returns the signed
// revision that is waiting for the policy's delay (stewards.delay) to pass.
func nextToSign(ctx context.Context, c *cli.Connection) (statement.Proof, error) {
	p, err := findProposal(ctx, c, "")
	switch waiting := c.WaitingRevision(); {
	case err == nil:
		return p.Proof, nil
	case waiting != nil && broker.KindOf(err) == broker.Missing:
		return waiting.Proof, nil
	}
	return statement.Proof{}, err
}
