package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
)

// RequireWhy adds a required --why flag to a command. If the flag is missing, the command prompts for it on a terminal,
// and fails otherwise.
func RequireWhy(cmd *cobra.Command, env *Env, why *string) {
	cmd.Flags().StringVar(why, "why", "", "the reason, as `TEXT` for the audit log")
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		*why, err = env.AskWhy(cmd.Context(), *why, cmd.CommandPath()+" "+strings.Join(args, " "))
		return err
	}
}

// AskWhy returns the --why of a command, or asks for it if it is missing.
func (e *Env) AskWhy(ctx context.Context, why, command string) (_ string, err error) {
	if why == "" && e.MayAsk() {
		why, err = e.Term.Ask(ctx, "reason")
	}
	if err == nil && strings.TrimSpace(why) == "" {
		err = Usage(command+` --why "…"`, "a reason is required for the audit log")
	}
	return why, err
}
