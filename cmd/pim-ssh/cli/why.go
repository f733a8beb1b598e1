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

// CheckWhy refuses a --why that has taken the next flag as its reason, as happens with an empty shell variable.
func CheckWhy(cmd *cobra.Command) error {
	why := cmd.Flags().Lookup("why")
	if why == nil {
		return nil
	}
	if name, isFlag := strings.CutPrefix(why.Value.String(), "--"); isFlag && cmd.Flags().Lookup(name) != nil {
		return Usage(`--why "…" --`+name, "--why has no reason: it is followed by the flag --%s", name)
	}
	return nil
}
