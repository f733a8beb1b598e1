package main

import (
	"context"
	"fmt"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
)

var resolveForkCommand = program.Command{
	Name: "resolve-fork", SuggestFor: []string{"fork", "unlock"},
	Usage: []string{"HASH"},
	Args:  []string{"HASH"},
	Short: "allow grants again after the policy has forked",
	Long: `A host that has seen two signed policy revisions with the same number refuses all grants. This command names
		the branch to keep, and restarts the agent. HASH is that of the current revision in "pim-ssh policy log".

		Get HASH from a steward, and not from this host: a thief may have signed the revision that this host follows.
		A host on the other branch must join again.`,
	Example: "pim-hostd resolve-fork HASH",
	Setup:   program.NoFlags(resolveFork),
}

func resolveFork(ctx context.Context, args []string) error {
	hash, err := statement.ParseHash(args[0])
	if err != nil {
		return program.Usagef("%v; a steward finds it with: pim-ssh policy log", err)
	}
	agentDir, err := openAgentDir(program.NewLog())
	if err != nil {
		return err
	}

	revision, err := agentDir.KeepBranch(hash)
	if err != nil {
		return err
	}
	if err := systemctl(ctx, "restart", "pim-hostd.service"); err != nil {
		return err
	}
	_, err = fmt.Fprintf(stdout, "kept the branch of policy revision %d; no fork stops this host now\n", revision)
	return err
}
