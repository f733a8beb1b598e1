package hosts

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

func listCommand(env *cli.Env) *cobra.Command {
	var labels, states []string
	var reset bool
	cmd := &cobra.Command{
		Use:   "list [NAME|PATTERN…]",
		Short: "list enrolled hosts and their state",
		Long: `SEEN is "fresh" if a broker is in contact with the host, and otherwise shows how long ago the last
contact was. Operators, auditors and stewards also see whether the host enforces the policy (MODE),
its version of pim-hostd, and whether it would accept a grant now (READY). The host reports this
itself, and it is at most 10 seconds old. Use pim-ssh host show HOST to see its findings.

To filter the list, give names or shell patterns, labels and states. A host is listed if it matches
one of the names and all of the labels and states. The states are:

  fresh, stale           a broker is, or is not, in contact with the host
  enforcing, observing   the host enforces the policy, or only logs what it would refuse
  ready, not-ready       the host reports no findings; or it has findings, or has not reported
  refusing               the host would refuse a grant now, or is not responding`,
		Example: `  pim-ssh host list
  pim-ssh host list db1,web1
  pim-ssh host list 'db*' web1
  pim-ssh host list --label tier=db --state not-ready

  # Hosts that are ready to enforce the policy
  pim-ssh host list --state observing --state ready --json`,
		ValidArgsFunction: cli.Complete(env, cli.Hosts),
		RunE: func(cmd *cobra.Command, patterns []string) error {
			wanted, err := parseFilter(patterns, labels, states)
			if err != nil {
				return err
			}

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			if err := wanted.checkVisible(c); err != nil {
				return err
			}
			// Delete the saved hosts only now that a broker has answered. During an outage they could not be fetched
			// again, and break-glass access needs their host keys.
			if reset {
				dir, _ := env.StateDir() // cannot fail, because Connect has already used the directory
				if err := hoststore.Reset(dir); err != nil {
					return err
				}
			}
			return list(cmd.Context(), c, wanted)
		},
	}

	cmd.Flags().StringSliceVar(&labels, "label", nil, "list only hosts with this label, given as `KEY=VALUE`; can be repeated")
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only hosts in this `STATE`; can be repeated")
	cmd.Flags().BoolVar(&reset, "reset", false, "first forget all hosts and removals that this computer has seen")
	// Registering a completion fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("label", cli.Complete(env, completeLabels))
	_ = cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions(stateNames(), cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func showCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:               "show HOST",
		Short:             "show the details of a host and any problems found on it",
		Example:           `  pim-ssh host show db1`,
		Args:              cli.OneArg("HOST", "pim-ssh host show db1"),
		ValidArgsFunction: cli.CompleteFirst(env, cli.Hosts),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := statement.ParseHostName(args[0])
			if err != nil {
				return cli.Usage("pim-ssh host list", "%v", err)
			}
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return hostview.PrintDetails(cmd.Context(), c, name)
		},
	}
}

func list(ctx context.Context, c *cli.Connection, wanted filter) error {
	var fetched api.HostFilter
	// In a small fleet, fetch all hosts and filter them here. That makes it possible to warn if a matching host shares
	// its address with a host that does not match. In a large fleet, let the brokers filter.
	if !wanted.isEmpty() && hasLargeFleet(ctx, c) {
		fetched = wanted.forBrokers()
	}
	all, err := hostview.ListMatching(ctx, c, fetched)
	if err != nil {
		return err
	}
	shown := lists.Keep(all, wanted.matches)
	defer warnOfListedAddresses(c.Env, all, shown)

	entered := hostview.BreakglassOrWarn(ctx, c)
	for i, host := range shown {
		shown[i].BreakglassIDs = hostview.BreakglassIDsOn(entered, host.Name)
	}

	switch {
	case len(shown) > 0:
		wanted.explainUnmatchedPatterns(c, shown)
	case len(all) > 0, !fetched.SelectsAll():
		wanted.explainUnknownLabels(ctx, c)
		c.Term.Info("no hosts match the filter; to list all hosts, run: pim-ssh host list")
	case c.JSON():
	case !c.Oversees():
		c.Term.Info("no hosts to show: either none is enrolled, or the policy gives you no access; see: pim-ssh roles")
	default:
		c.Term.Info("no hosts are enrolled; to add one, run: pim-ssh host add NAME")
	}

	if c.JSON() {
		return c.Term.JSONLines(shown)
	}
	if len(shown) > 0 {
		printTable(c, shown)
		hostview.WarnOfProblems(c, shown)
	}

	if !wanted.isEmpty() { // Without a filter, keep all break-glass sessions, including those on hosts that have been removed.
		entered = hostview.BreakglassOnHosts(entered, shown)
	}
	hostview.WarnOfBreakglass(c, entered)
	return nil
}

func printTable(c *cli.Connection, shown []hostview.Host) {
	table := term.Table{
		Header:   []string{"HOST", "LABELS", "ADDRESSES", "OPERATOR", "ENROLLED", "SEEN", "MODE", "VERSION", "READY"},
		Optional: []string{"OPERATOR", "ENROLLED", "ADDRESSES", "VERSION"},
	}
	for _, h := range shown {
		readiness := h.ReadinessCells(c.Clock())
		if at := h.StaleModeAt(); at != 0 {
			readiness[1].OnTerminal = string(h.Mode) + " as last reported " + c.TimeCell(at, "").OnTerminal
		}
		table.Rows = append(table.Rows, slices.Concat(
			term.Cells(string(h.Name), cli.Labels(h.Labels), strings.Join(h.Addresses, ","), h.Enrolled.SignedBy()),
			[]term.Cell{c.TimeCell(h.EnrolledAt, h.EnrolledAt.String())}, readiness))
	}
	c.Term.PrintTable(table)
}

// hasLargeFleet reports whether more than api.SmallFleet hosts are enrolled. It queries the brokers unless the fleet
// is already known to be large.
func hasLargeFleet(ctx context.Context, c *cli.Connection) bool {
	if c.IsLargeFleet() {
		return true
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return false
	}
	// The error is ignored, because the caller's next read will report it.
	found, _ := brokers.SearchHosts(ctx, api.HostSearch{Filter: api.HostsNamed()})
	return found.Enrolled > api.SmallFleet
}
