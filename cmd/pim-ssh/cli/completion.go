package cli

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/term"
)

// completionTimeout is how long shell completion may take before it silently gives up.
const completionTimeout = 2 * time.Second

// PlainFlagTexts removes the backquotes from the usage text of all flags. Help uses them to find the name of a flag's
// argument, but shell completion would print them literally.
func PlainFlagTexts(cmd *cobra.Command) {
	plain := func(flag *pflag.Flag) { flag.Usage = strings.ReplaceAll(flag.Usage, "`", "") }
	cmd.Flags().VisitAll(plain)
	cmd.PersistentFlags().VisitAll(plain)
	for _, child := range cmd.Commands() {
		PlainFlagTexts(child)
	}
}

// Candidates returns the possible completions of a partly typed word. The connection has not contacted a broker yet,
// and ctx has a short timeout.
type Candidates func(ctx context.Context, c *Connection, typed string) []string

// Complete returns a shell completion function for arguments or for a flag's value. In a comma-separated list, it
// completes the last item. It never prompts and never prints an error.
func Complete(env *Env, candidates ...Candidates) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		before := typed[:strings.LastIndexByte(typed, ',')+1]
		typed = typed[len(before):]
		earlier := strings.Split(before, ",")
		var found []cobra.Completion
		env.Quietly(cmd.Context(), func(ctx context.Context, c *Connection) {
			for _, list := range candidates {
				for _, word := range list(ctx, c, typed) {
					if strings.HasPrefix(word, typed) && !slices.Contains(earlier, word) {
						found = append(found, before+word)
					}
				}
			}
		})
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFirst is like Complete, but offers completions only for a command's first positional argument.
func CompleteFirst(env *Env, candidates ...Candidates) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return Complete(env, candidates...)(cmd, args, typed)
	}
}

// Quietly calls work in a way that suits shell completion: it uses the saved policy, disables prompts and messages, and
// sets a short timeout. It does nothing if the user has not joined a deployment.
func (e *Env) Quietly(ctx context.Context, work func(context.Context, *Connection)) {
	e.Quiet = true
	e.NoInput = true
	e.Term = term.New(io.Discard, io.Discard, term.Options{Quiet: true, NoInput: true})
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	if c, err := e.Offline(); err == nil {
		work(ctx, c)
	}
}

// Roles completes the names of the policy's roles.
func Roles(_ context.Context, c *Connection, _ string) []string { return RoleNames(c.Policy()) }

// Users completes the names of the users and workload identities that the policy lists.
func Users(_ context.Context, c *Connection, _ string) []string { return c.userNames() }

func groups(_ context.Context, c *Connection, _ string) []string { return Names(c.Policy().Groups) }

// Hosts completes the names of enrolled hosts.
func Hosts(ctx context.Context, c *Connection, typed string) []string {
	names, _ := c.HostWords(ctx, api.HostFilter{Patterns: []string{typed + "*"}}, typed)
	return names
}

// flagCandidates complete the flags that many commands have. Without an entry, the shell would offer file names.
var flagCandidates = map[string]Candidates{"host": Hosts, "user": Users, "group": groups, "role": Roles, "for": nothing, "why": nothing,
	"ticket": nothing, "timeout": nothing}

func nothing(context.Context, *Connection, string) []string { return nil }

// completeNames sets up shell completion for common flags such as --host (see flagCandidates), on cmd and all its
// subcommands. A flag that already has a completion function keeps it.
func completeNames(cmd *cobra.Command, env *Env) {
	for name, candidates := range flagCandidates {
		if cmd.Name() == "sudo" && name == "user" { // here --user names a Unix account, as in sudo itself
			candidates = nothing
		}
		if cmd.Flags().Lookup(name) != nil || cmd.PersistentFlags().Lookup(name) != nil {
			_ = cmd.RegisterFlagCompletionFunc(name, Complete(env, candidates)) // fails if the flag already has a completion
		}
	}
	for _, child := range cmd.Commands() {
		completeNames(child, env)
	}
}

// CompleteIDs returns a shell completion function for the IDs of the requests that list returns. If the typed word
// begins with "g", it offers their grant IDs instead. The descriptions never include free text from users, such as a
// request's reason.
func CompleteIDs(env *Env, list func(context.Context, *Connection) ([]client.Request, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		var found []cobra.Completion
		env.Quietly(cmd.Context(), func(ctx context.Context, c *Connection) {
			if len(args) > 0 || c.Update(ctx) != nil {
				return
			}
			requests, _ := list(ctx, c) // a completion has no way to show an error
			for _, r := range requests {
				id := string(r.ID())
				if strings.HasPrefix(typed, "g") {
					if r.State(c.Clock()) != api.Approved {
						continue
					}
					id = string(r.GrantID())
				}
				found = append(found, cobra.CompletionWithDesc(id, string(r.Person)+" "+RoleAndScope(r.Role, r.Hosts, r.Labels)))
			}
		})
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}
