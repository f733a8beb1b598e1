package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// RequireWhy gives a command the flag --why, and refuses to run the command without it.
func RequireWhy(cmd *cobra.Command, why *string) {
	cmd.Flags().StringVar(why, "why", "", "the reason, as `TEXT` for the audit log")
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if strings.TrimSpace(*why) == "" {
			return Usage(cmd.CommandPath()+" "+strings.Join(args, " ")+` --why "…"`, "a reason is required for the audit log")
		}
		return nil
	}
}
