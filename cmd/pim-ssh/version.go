package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/internal/program"
	"pim-ssh/cmd/pim-ssh/cli"
)

// version and commit are set by the Makefile (-ldflags "-X main.version=…").
var version, commit = "dev", ""

func versionText() string {
	return fmt.Sprintf("pim-ssh %s %s %s", version, program.Commit(commit), runtime.Version())
}

func versionCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "print the version of pim-ssh",
		Example: "  pim-ssh version\n" +
			"  pim-ssh version --json",
		Args: cli.NoArgs("pim-ssh version"),
		RunE: func(*cobra.Command, []string) error {
			if env.JSON() {
				return env.Term.JSON(map[string]string{"version": version, "commit": program.Commit(commit),
					"go": runtime.Version()})
			}
			env.Term.Result("%s", versionText())
			return nil
		},
	}
}
