package requests

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
)

func inboxRequests(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	found, _, err := requestflow.Decidable(ctx, c)
	return found, err
}

// completeSubject returns a shell completion for ROLE[@SCOPE]. Until the user types an @, it offers the names from the
// candidates argument. After the @, it offers the role's hosts and labels.
func completeSubject(env *cli.Env, candidates ...cli.Candidates) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		role, scope, scoped := strings.Cut(typed, "@")
		if !scoped || len(args) > 0 {
			found, directive := cli.CompleteFirst(env, candidates...)(cmd, args, typed)
			return found, directive | cobra.ShellCompDirectiveNoSpace // add no space, because the user may continue with @SCOPE
		}
		var found []cobra.Completion
		env.Quietly(cmd.Context(), func(ctx context.Context, c *cli.Connection) {
			for _, completed := range completeScope(ctx, c, statement.RoleName(role), scope) {
				found = append(found, role+"@"+completed)
			}
		})
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeScope returns shell completions for the part of ROLE@SCOPE after the @, which is a comma-separated list of
// host names or labels. It completes the last item.
//
// Like ParseHostScope, it never mixes host names and labels. It offers a label only if some host has both that label and
// those already typed.
func completeScope(ctx context.Context, c *cli.Connection, name statement.RoleName, typed string) (scopes []string) {
	role, known := c.Policy().Roles[name]
	before := typed[:strings.LastIndexByte(typed, ',')+1]
	chosen, err := requestflow.ParseHostScope(strings.TrimSuffix(before, ","))
	if !known || (before != "" && err != nil) {
		return nil
	}

	names, labels := c.HostWords(ctx, api.HostFilter{Labels: chosen.Labels}.Within(role.Hosts), typed[len(before):])
	for _, name := range names {
		if len(chosen.Labels) == 0 && !slices.Contains(chosen.Names, statement.HostName(name)) {
			scopes = append(scopes, before+name)
		}
	}
	for _, label := range labels {
		if key, _, _ := strings.Cut(label, "="); len(chosen.Names) == 0 && chosen.Labels[key] == "" {
			scopes = append(scopes, before+label)
		}
	}
	return scopes
}

// completeRequestedHosts completes --host with the hosts of the request or grant that the first argument names.
func completeRequestedHosts(env *cli.Env) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return cli.Complete(env, func(ctx context.Context, c *cli.Connection, typed string) []string {
			if len(args) == 0 {
				return cli.Hosts(ctx, c, typed)
			}
			r, err := c.Find(ctx, args[0])
			if err != nil {
				return nil
			}
			if len(r.Labels) == 0 {
				return text.Strings(r.Hosts)
			}
			names, _ := c.HostWords(ctx, requestview.HostsFilter(r, api.HostFilter{}), typed)
			return names
		})(cmd, args, typed)
	}
}

// commandTargets completes ACCOUNT@HOST with the accounts of the user's roles.
func commandTargets(ctx context.Context, c *cli.Connection, typed string) (targets []string) {
	_, host, _ := strings.Cut(typed, "@")
	hosts := cli.Hosts(ctx, c, host)
	for name, role := range c.Policy().Roles {
		if !c.Policy().Eligible(c.Person(), name) {
			continue
		}
		for _, account := range role.Accounts {
			for _, host := range hosts {
				targets = append(targets, string(account)+"@"+host)
			}
		}
	}
	return lists.SortedSet(targets)
}

// eligibleRoles are the roles that the user can request, according to the saved policy.
func eligibleRoles(_ context.Context, c *cli.Connection, _ string) []string {
	return text.Strings(c.EligibleRoles())
}
