package policyedit

import (
	"context"
	"errors"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// appliedJSON is what policy propose prints with --json for a signed policy file.
type appliedJSON struct {
	Policy statement.PolicyRef `json:"policy"`
	Filed  int                 `json:"filed"` // number of revisions that were new to the brokers

	Announced uint64 `json:"announced,omitzero"` // a revision that takes effect only after a delay
}

// PublishFile publishes the signed policy file whose content is data, and prints the result. The path is for messages and
// hints.
func PublishFile(ctx context.Context, env *cli.Env, path string, data []byte) error {
	proofs, err := client.ParseChainFile(data)
	if err != nil {
		return cli.Invalid("pim-ssh policy sign policy.yaml", "%s is not a signed policy file: %v", path, err)
	}

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}

	if err := checkPinsAreComplete(ctx, c, proofs); err != nil {
		return err
	}
	if err := checkPoolNamesAreFree(ctx, c, proofs); err != nil {
		return err
	}
	if err := checkSignedAfterBlocks(ctx, c, path, proofs[len(proofs)-1]); err != nil {
		return err
	}

	defer watchGrants(ctx, c)()
	newest, filed, err := publishAndBlock(ctx, c, proofs, cli.SignFlags{})
	if errors.Is(err, policy.ErrUnsigned) && strings.HasSuffix(path, partialSuffix) {
		return cli.Denied("ask the remaining signers to run: pim-ssh policy sign "+path, "%s does not have enough signatures", path)
	}
	if err != nil {
		return err
	}
	return printApplied(c, newest, filed)
}

// printApplied prints the published revision, and whether it is in effect or still waiting for its delay.
func printApplied(c *cli.Connection, newest statement.PolicyRef, filed int) error {
	announced := c.Announced() != nil && !c.Announced().InForce && c.Announced().Revision == newest.Revision
	if c.JSON() {
		applied := appliedJSON{Policy: newest, Filed: filed}
		if announced {
			applied.Policy = c.Chain().Until(newest.Revision - 1).Ref()
			applied.Announced = newest.Revision
		}
		return c.Term.JSON(applied)
	}

	c.Term.Result("%d", newest.Revision)
	switch {
	case announced:
		explainAnnounced(c)
	case filed == 0:
		c.Term.Info("the brokers already have revision %d", newest.Revision)
	default:
		c.Term.Info("revision %d is now in effect", newest.Revision)
	}
	return nil
}
