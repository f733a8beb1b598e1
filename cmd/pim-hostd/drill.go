package main

import (
	"context"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/system"
)

// saveDrill saves the result of a drill, in which custodians test break-glass access. failed has a message for each
// failure. The agent later reports the result to the brokers.
func saveDrill(ctx context.Context, failed []string) error {
	for _, what := range failed {
		if err := statement.CheckText(what, statement.MaxItem); err != nil || what == "" {
			return program.Usagef("each FAILURE must be one line of 1 to %d bytes", statement.MaxItem)
		}
	}
	_, err := system.Run(ctx, nil, platform.EnterProgram(), append([]string{"drilled"}, failed...)...)
	return err
}

// withLiteralFailures inserts "--" before the arguments of `pim-hostd drilled`, so that they are not parsed as flags.
// The arguments are failure messages, which may begin with a dash. They come from `pim-ssh breakglass drill`, and no
// release of that command adds "--" itself.
func withLiteralFailures(args []string) []string {
	isSyntax := func(arg string) bool { return arg == "--help" || arg == "-h" || arg == "--" }
	if len(args) == 0 || args[0] != drilledCommand.Name || slices.ContainsFunc(args, isSyntax) {
		return args
	}
	return slices.Concat([]string{args[0], "--"}, args[1:])
}
