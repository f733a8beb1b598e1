package hosts

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
)

// labelFlags holds the flags of host label.
type labelFlags struct {
	cli.EditFlags
	having, remove []string
	reset, dryRun  bool
}

const labelExample = "pim-ssh host label db1 tier=web"

func labelCommand(env *cli.Env) *cobra.Command {
	var flags labelFlags
	cmd := &cobra.Command{
		Use:   "label [HOST...] [KEY=VALUE...]",
		Short: "change the labels of hosts",
		Long: "Sets labels on the hosts, and keeps their other labels. HOST can be a pattern such as 'db*'.\n\n" +
			"Labels decide who gets access, so the change is a policy revision, which stewards sign. Before you\n" +
			"sign, it shows who gains and loses access, and which running grants end. If more stewards must sign,\n" +
			"they run `pim-ssh policy approve` and see the same.",
		Example: "  " + labelExample + "\n\n" +
			"  # Preview a change to every host that has site=fra\n" +
			"  pim-ssh host label --label site=fra site=ber --remove rack --dry-run",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cli.Complete(env, cli.Hosts, completeLabels),
		RunE: func(cmd *cobra.Command, args []string) error {
			change, err := parseLabelChange(args, flags)
			if err != nil {
				return err
			}
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return label(cmd.Context(), c, change, flags)
		},
	}

	set := cmd.Flags()
	set.StringArrayVar(&flags.having, "label", nil, "change only the hosts that now have the label `KEY=VALUE`")
	set.StringSliceVar(&flags.remove, "remove", nil, "remove the label with this `KEY`")
	set.BoolVar(&flags.reset, "reset", false, "go back to the labels that the hosts were enrolled with")
	set.BoolVar(&flags.dryRun, "dry-run", false, "show the effects without signing anything")
	flags.Add(cmd)
	_ = cmd.RegisterFlagCompletionFunc("label", cli.Complete(env, completeLabels)) // fails only for an unknown flag
	return cmd
}

// labelChange is what host label is asked to do, and to which hosts.
type labelChange struct {
	hosts  filter
	set    map[string]string
	remove []string
	reset  bool
}

func parseLabelChange(args []string, flags labelFlags) (change labelChange, err error) {
	var patterns []string
	change = labelChange{set: map[string]string{}, remove: flags.remove, reset: flags.reset}
	for _, arg := range args {
		key, value, isLabel := strings.Cut(arg, "=")
		switch _, twice := change.set[key]; {
		case !isLabel && strings.Contains(arg, ":"):
			return change, cli.Usage(labelExample, "%q is neither a host nor a label: write a label as KEY=VALUE", arg)
		case !isLabel:
			patterns = append(patterns, arg)
		case value == "":
			return change, cli.Usage("pim-ssh host label HOST --remove "+key, "the label %q has no value", key)
		case twice || slices.Contains(flags.remove, key):
			return change, cli.Usage(labelExample, "the label %q is given twice", key)
		default:
			change.set[key] = value
		}
	}

	if err := statement.CheckLabels(change.set); err != nil {
		return change, cli.Usage(labelExample, "%v", err)
	}
	if change.hosts, err = parseFilter(patterns, flags.having, nil); err != nil {
		return change, err
	}

	switch edits := len(change.set) + len(change.remove); {
	case change.hosts.isEmpty():
		return change, cli.Usage(labelExample, "no host is given: name hosts, or select them with --label KEY=VALUE")
	case edits == 0 && !change.reset:
		return change, cli.Usage(labelExample, "no change is given: add KEY=VALUE, --remove KEY or --reset")
	case edits > 0 && change.reset:
		return change, cli.Usage(labelExample, "--reset cannot be used together with KEY=VALUE or --remove")
	}
	return change, nil
}

// previewJSON is what host label prints with -o json if it signs nothing.
type previewJSON struct {
	State   string                `json:"state"` // dry-run or unchanged
	Changes []string              `json:"changes,omitempty"`
	Effects hostview.LabelEffects `json:"label_effects,omitzero"`
}

func label(ctx context.Context, c *cli.Connection, change labelChange, flags labelFlags) error {
	doc := c.Policy()
	switch {
	case flags.dryRun && !c.Oversees():
		return c.RequireOversight(cli.Denied("ask one of: "+cli.List(doc.Stewards.People),
			"only operators, auditors and stewards can see the effects of changing labels"))
	case !flags.dryRun && !doc.Steward(c.Person()):
		return cli.Denied("ask one of these stewards to run this command: "+cli.List(doc.Stewards.People),
			"%s is not a steward: labels decide who gets access, so only stewards can change them", c.Person())
	}

	warnOfUnusedLabels(c, change.set)
	if !flags.dryRun {
		return policyedit.ProposeLabels(ctx, c, flags.EditFlags, func(current *policy.Document) (*policy.Document, error) {
			return change.relabel(ctx, c, current)
		})
	}

	next, err := change.relabel(ctx, c, doc)
	if next == nil {
		return err
	}
	changes := policyfile.Difference(doc, next)
	effects := hostview.ReadLabelEffects(ctx, c, doc, next)
	if c.JSON() {
		return c.Term.JSON(previewJSON{"dry-run", changes, effects})
	}
	c.Term.Card(term.Card{Title: "dry run: nothing is signed", Fields: []term.Field{{Label: "changes", Lines: changes}}}.
		With(effects.Fields()))
	return nil
}

// relabel returns the policy with the change applied. If nothing would change, it tells the user and returns nil.
func (change labelChange) relabel(ctx context.Context, c *cli.Connection, doc *policy.Document) (*policy.Document, error) {
	enrolled, err := c.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	selected, err := change.selectHosts(ctx, c, enrolled)
	if err != nil {
		return nil, err
	}

	next, isChanged, err := change.apply(doc, selected)
	switch {
	case err != nil:
		return nil, err
	case isChanged:
		return &next, nil
	case c.JSON():
		return nil, c.Term.JSON(previewJSON{State: "unchanged"})
	}
	c.Term.Info("nothing to change: the labels of %s are already as requested", text.Count(len(selected), "host"))
	return nil, nil
}

// selectHosts returns the hosts to change. Every name and pattern must match at least one host, so that a typo is not
// overlooked.
func (change labelChange) selectHosts(ctx context.Context, c *cli.Connection,
	enrolled map[statement.HostName]client.Host) ([]hostview.Host, error) {
	var all []hostview.Host
	for _, name := range lists.SortedKeys(enrolled) {
		all = append(all, hostview.NewHost(enrolled[name]))
	}
	for name, labels := range c.Policy().LabelsByHost() {
		// With --reset, also include removed hosts whose labels are still in the policy.
		if _, isEnrolled := enrolled[name]; change.reset && !isEnrolled {
			all = append(all, hostview.Host{Name: name, Labels: labels})
		}
	}

	for _, pattern := range change.hosts.patterns {
		if err := checkPattern(c.Policy(), pattern, all); err != nil {
			return nil, err
		}
	}

	var selected []hostview.Host
	var inPools []statement.HostName
	for _, host := range all {
		_, inPool := c.Policy().PoolOf(string(host.Name))
		switch {
		case !change.hosts.matches(host):
		case inPool || host.Pool != "":
			inPools = append(inPools, host.Name)
		default:
			selected = append(selected, host)
		}
	}

	switch {
	case len(selected) == 0 && len(inPools) > 0:
		return nil, cli.Invalid(editPool, "only hosts of pools match (%s), and they have their pool's labels",
			summary.Some(inPools, ", "))
	case len(selected) == 0:
		change.hosts.explainUnknownLabels(ctx, c)
		return nil, cli.Missing("pim-ssh host list", "no matching host has the labels %s", cli.Labels(change.hosts.labels))
	case len(inPools) > 0:
		c.Term.Warn("skipping hosts of pools, which have their pool's labels: %s", summary.Some(inPools, ", "))
	}
	return selected, nil
}

const editPool = "change the pool's labels in policy.yaml, then run: pim-ssh policy propose"

// checkPattern returns an error if a name or pattern matches no host, or if it names a pool host, whose labels come
// from the pool.
func checkPattern(doc *policy.Document, pattern string, all []hostview.Host) error {
	isName := !strings.ContainsAny(pattern, "*?[")
	if pool, inPool := doc.PoolOf(pattern); inPool && isName {
		return cli.Invalid(editPool, "%s belongs to pool %s, whose hosts all have the pool's labels", pattern, pool)
	}

	var names []string
	for _, host := range all {
		if host.MatchesPattern(pattern) {
			return nil
		}
		names = append(names, string(host.Name))
	}

	if isName {
		return cli.Missing("pim-ssh host list", "no such host: %s%s", pattern, cli.DidYouMean(pattern, names))
	}
	return cli.Missing("pim-ssh host list", "no host matches %s", pattern)
}

// apply returns a copy of doc in which the given hosts have their new labels. isChanged is false if the policy needs no
// change.
func (change labelChange) apply(doc *policy.Document, hosts []hostview.Host) (next policy.Document, isChanged bool, err error) {
	byHost := doc.LabelsByHost()
	keys := map[string]string{}
	for _, host := range hosts {
		maps.Copy(keys, host.Labels)
		labels := map[string]string{}
		maps.Copy(labels, host.Labels)
		maps.Copy(labels, change.set)
		maps.DeleteFunc(labels, func(key, _ string) bool { return slices.Contains(change.remove, key) })
		if err := statement.CheckLabels(labels); err != nil {
			return next, false, cli.Invalid("remove some with --remove KEY", "%s: %v", host.Name, err)
		}
		if _, isListed := byHost[host.Name]; change.reset && isListed {
			delete(byHost, host.Name)
			isChanged = true
		} else if !maps.Equal(labels, host.Labels) {
			byHost[host.Name] = labels
			isChanged = true
		}
	}

	for _, key := range change.remove {
		if _, exists := keys[key]; !exists {
			return next, false, cli.Missing("pim-ssh host list", "none of these hosts has a label named %s%s", key,
				cli.DidYouMean(key, lists.SortedKeys(keys)))
		}
	}

	next = *doc
	next.HostLabels = nil
	// Do not copy the Pins field into the new revision. A revision that retires an operator's key uses that field to
	// list the key's host enrolments and removals that stay valid. The list remains in effect without being repeated in
	// later revisions.
	next.Pins = nil
	for name, labels := range byHost {
		next.HostLabels = append(next.HostLabels, policy.HostLabels{Hosts: []statement.HostName{name}, Labels: labels})
	}
	return next.Sorted(), isChanged, nil
}

// warnOfListedLabels warns if the policy already sets different labels for this host name. The policy's labels override
// those in the new host's token.
func warnOfListedLabels(c *cli.Connection, token statement.HostToken) {
	if labels, isListed := c.Policy().ListedLabels(token.Name); isListed && !maps.Equal(labels, token.Labels) {
		c.Term.Warn("%s will have the labels that the policy gives this name (%s), not those of the token; to use the "+
			"token's, a steward runs: pim-ssh host label %[1]s --reset", token.Name, labelsOrNone(labels))
	}
}

func labelsOrNone(labels map[string]string) string { return cmp.Or(cli.Labels(labels), "none") }
