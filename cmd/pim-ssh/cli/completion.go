package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/client"
)

// completionTimeout is how long a completion may take before it gives up in silence.
const completionTimeout = 2 * time.Second

// PlainFlagTexts takes the marks around a flag's argument out of the texts of all flags: help reads them, and shell
// completion would print them.
func PlainFlagTexts(cmd *cobra.Command) {
	plain := func(flag *pflag.Flag) { flag.Usage = strings.ReplaceAll(flag.Usage, "`", "") }
	cmd.Flags().VisitAll(plain)
	cmd.PersistentFlags().VisitAll(plain)
	for _, child := range cmd.Commands() {
		PlainFlagTexts(child)
	}
}

// CompleteIDs completes ids of the requests that list returns. It never asks anything and never shows text that people
// wrote.
func CompleteIDs(env *Env, list func(context.Context, *Connection) ([]client.Request, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		env.Quiet, env.NoInput = true, true
		env.OpenTerminal()
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		c, err := env.Connect(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		requests, err := list(ctx, c)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var found []cobra.Completion
		for _, r := range requests {
			found = append(found, cobra.CompletionWithDesc(string(r.ID()), string(r.Person)+" "+string(r.Role)+"@"+
				Scope(r.Hosts, r.Labels)))
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}
