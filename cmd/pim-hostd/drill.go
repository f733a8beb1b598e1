package main

import (
	"context"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/system"
)

// saveDrill saves that custodians tested break-glass, and what failed. The agent reports it to the brokers.
func saveDrill(ctx context.Context, failed []string) error {
	for _, what := range failed {
		if err := statement.CheckText(what, statement.MaxItem); err != nil || what == "" {
			return program.Usagef("each FAILURE must be one line of 1 to %d bytes", statement.MaxItem)
		}
	}
	_, err := system.Run(ctx, nil, platform.EnterProgram(), append([]string{"drilled"}, failed...)...)
	return err
}

// withLiteralFailures keeps the arguments of `pim-hostd drilled` from being parsed as flags. Every release of `pim-ssh
// breakglass drill` passes failure messages without "--", and a message may begin with a dash.
func withLiteralFailures(args []string) []string {
	isSyntax := func(arg string) bool { return arg == "--help" || arg == "-h" || arg == "--" }
	if len(args) == 0 || args[0] != drilledCommand.Name || slices.ContainsFunc(args, isSyntax) {
		return args
	}
	return slices.Concat([]string{args[0], "--"}, args[1:])
}
