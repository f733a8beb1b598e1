package hosts

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

// removedJSON is what `host remove` prints with -o json.
type removedJSON struct {
	Name     statement.HostName `json:"name"`
	Identity statement.Key      `json:"identity"`
	Index    uint64             `json:"index"`
}

func removeCommand(env *cli.Env) *cobra.Command {
	var why string
	var yes bool
	cmd := &cobra.Command{
		Use:   "remove HOST",
		Short: "remove a host permanently",
		Long: "The removal is signed with your own key and cannot be undone. Anyone who can list hosts can read the\n" +
			"reason.\n\n" +
			"Sessions under grants end immediately if the host is connected, or otherwise when it reconnects. The\n" +
			"host then refuses every grant until root runs pim-hostd release on it or enrols it again. Its name\n" +
			"can be reused for another machine.\n\n" +
			"A host in enforce mode keeps enforcing, so only break-glass or its console can then give you root.\n" +
			"To keep using the machine without pim-ssh, run pim-hostd release on it first.",
		Example:           `  pim-ssh host remove db1 --why "INC-50 its disk was stolen"`,
		Args:              cli.OneArg("HOST", "pim-ssh host list"),
		ValidArgsFunction: cli.CompleteFirst(env, cli.Hosts),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := statement.ParseHostName(args[0])
			if err != nil {
				return cli.Usage("pim-ssh host list", "%v", err)
			}
			if why == "" {
				return cli.Usage(`pim-ssh host remove `+args[0]+` --why "…"`,
					"a reason is required; anyone who can list hosts can read it")
			}
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return remove(cmd.Context(), c, name, why, yes)
		},
	}
	cmd.Flags().StringVar(&why, "why", "", "the reason; this `TEXT` is kept in the audit log")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

func remove(ctx context.Context, c *cli.Connection, name statement.HostName, why string, yes bool) error {
	if err := checkMayChangeHosts(c); err != nil {
		return err
	}

	found, err := c.FindHosts(ctx, api.HostsNamed(name))
	if err != nil {
		return err
	}
	identity, err := claimedIdentity(ctx, c, found, name)
	if err != nil {
		return err
	}
	if identity == "" {
		return cmp.Or(cancelJoinCode(ctx, c, name), hostview.NoSuchHost(c, name))
	}

	body := statement.Removal{Name: name, Identity: identity, Why: why}
	if found.Hosts[name].Enrolment.Identity != identity {
		return removeUnverified(ctx, c, body, yes)
	}
	shown, err := hostview.WithStates(ctx, c, api.HostsNamed(name), found.Shown, found.Hosts)
	at := slices.IndexFunc(shown, func(h hostview.Host) bool { return h.Name == name })
	if err != nil || at < 0 {
		return cmp.Or(err, hostview.NoSuchHost(c, name))
	}
	host := shown[at]

	warnOfLockout(c, host)
	if err := confirmRemoval(ctx, c, host, yes); err != nil {
		return err
	}
	if err := submitRemoval(ctx, c, body); err != nil || c.JSON() {
		return err
	}

	if host.Fresh {
		c.Term.Info("removed; its sessions under grants end now")
	} else {
		c.Term.Info("removed; %s, and will end its sessions under grants when it reconnects",
			cli.LastContact(host.LastSeen, c.Clock()))
	}
	printLastGrant(ctx, c, host)
	c.Term.Info("to restore the host's /etc, run pim-hostd release on it")
	if host.Pool == "" {
		c.Term.Detail("to enrol it again, or another machine with this name, run: %s",
			"pim-ssh host add "+hostArguments(name, host.Labels, host.Addresses))
	}
	return nil
}

// printLastGrant prints how long sessions can continue on a removed host. Their end cannot be confirmed, because
// brokers no longer accept the host's reports.
func printLastGrant(ctx context.Context, c *cli.Connection, host hostview.Host) {
	grants, _ := c.UnverifiedGrants(ctx) // Ignore the error: the grants are needed only for an optional notice.
	var until statement.Time
	for _, g := range grants {
		if c.CouldHonour(g, host.Name, host.Enrolled) {
			until = max(until, g.Until)
		}
	}
	if until != 0 {
		c.Term.Info("if %s is offline, its sessions can continue until %s", host.Name, c.Instant(until))
	}
}

// warnOfLockout warns that removing the host may lock users out, and explains how to get back in. It is silent only if
// the host is connected and reports that it is in observe mode.
func warnOfLockout(c *cli.Connection, host hostview.Host) {
	state := "may be in enforce mode"
	switch {
	case host.Fresh && host.Mode == statement.Observing:
		return
	case host.Fresh && host.Mode == statement.Enforcing:
		state = "is in enforce mode"
	}
	c.Term.Warn("warning: %s %s: after the removal it refuses every grant, so nobody can use sudo or the accounts "+
		"that roles give", host.Name, state)

	doc := c.Policy()
	switch b := doc.Breakglass; {
	case b != nil && len(host.HostKeys) == 0:
		c.Term.Warn("  to get back in, custodians need its address and SSH host key, which this computer does not have")
	case b != nil:
		c.Term.Warn("  to get back in, %s can run on this computer: pim-ssh breakglass open %s",
			cli.SomeOf(b.Needed, lists.SortedKeys(b.Custodians)), host.Name)
	case doc.Console != policy.ConsoleRefuses:
		c.Term.Warn("  the policy has no break-glass custodians; to get back in, you need root's password at the console")
	default:
		c.Term.Warn("  the policy has no break-glass custodians and refuses the console; to get back in, you need " +
			"to boot a rescue system")
	}

	c.Term.Warn("  to avoid this, run pim-hostd release on %s before you remove it", host.Name)
	if _, inPool := doc.PoolOf(string(host.Name)); !inPool {
		c.Term.Warn("  to change its labels, do not remove it: pim-ssh host label %s KEY=VALUE", host.Name)
	}
}

// hostArguments returns the arguments of host add or host token for these labels and addresses.
func hostArguments(name statement.HostName, labels map[string]string, addresses []string) string {
	line := string(name)
	for _, label := range summary.Scope(nil, labels) {
		line += " --label " + text.ShellWord(label)
	}
	for _, address := range addresses {
		line += " --address " + text.ShellWord(address)
	}
	return line
}

// warnOfLostSettings warns if a removed host is added again without the labels or addresses that it had. Without its
// labels, the host might match no role. The mistake is easy to make, because our hints suggest just "host add NAME".
func warnOfLostSettings(env *cli.Env, flags tokenFlags, body statement.HostToken) {
	if arguments, isLost := lostSettings(env, flags, body); isLost {
		env.Term.Warn("warning: this token lacks the labels or addresses that %s had before it was removed, so users "+
			"may be unable to reach it; to keep them, delete the token and run: pim-ssh host token %s", body.Name, arguments)
	}
}

// lostSettings reports whether the flags omit the labels or addresses that a removed host of this name had. It also
// returns the command-line arguments that would restore them.
func lostSettings(env *cli.Env, flags tokenFlags, body statement.HostToken) (arguments string, isLost bool) {
	former := env.RemovedHosts()[body.Name]
	return hostArguments(body.Name, former.Labels, former.Addresses), (len(flags.labels) == 0 && len(former.Labels) > 0) ||
		(len(flags.addresses) == 0 && len(former.Addresses) > 0 && !slices.Equal(former.Addresses, body.Addresses))
}

// submitRemoval signs and submits a removal, and prints the result.
func submitRemoval(ctx context.Context, c *cli.Connection, body statement.Removal) (err error) {
	if body.Head, err = c.Head(statement.KindRemoval, client.FilingLife); err != nil {
		return err
	}
	answer, err := c.Submit(ctx, body)
	if err != nil {
		return err
	}

	// Look the host up again. The client then sees the removal, and deletes the host from those saved on this computer.
	if _, err := c.HostsNamed(ctx, body.Name); err != nil {
		c.Term.Warn("cannot remove %s from your known hosts yet: %v", body.Name, err)
	}
	if c.JSON() {
		return c.Term.JSON(removedJSON{body.Name, body.Identity, answer.Index})
	}
	c.Term.Result("%s", body.Name)
	return nil
}

// claimedIdentity returns the identity key that the brokers report for a host name, whether the host is enrolled or was
// dropped from its pool. It returns "" if they know no such host.
func claimedIdentity(ctx context.Context, c *cli.Connection, found client.FoundHosts, name statement.HostName) (statement.Key, error) {
	for _, view := range found.Shown.Hosts {
		// Ignore the error: a bad signature yields an empty host name, which cannot match below.
		claim, _ := hostverify.OpenEnrolment(view.Enrolment)
		if enrolment, _ := claim.Unverified(); enrolment.Host == name {
			return enrolment.Identity, nil
		}
	}

	brokers, err := c.API(ctx)
	if _, inPool := c.Policy().PoolOf(string(name)); err != nil || !inPool {
		return "", err
	}
	return brokers.DroppedHost(ctx, name)
}

// removeUnverified removes a host whose enrolment this client cannot verify. That happens if the host has left its
// pool, if a restore from backup has undone its removal, or if its enrolment is invalid.
//
// A removal names the host by its identity key, and here that key comes from the brokers, unverified. A wrong key could
// remove a different host, so removeUnverified refuses any key that belongs to another enrolled host.
func removeUnverified(ctx context.Context, c *cli.Connection, body statement.Removal, yes bool) error {
	listed, err := hostview.List(ctx, c)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(listed, func(h hostview.Host) bool { return h.Enrolled.Enrolment.Identity == body.Identity }) {
		return hostview.NoSuchHost(c, body.Name)
	}

	warnOfLockout(c, hostview.Host{Name: body.Name})
	if !yes {
		err = c.Confirm(ctx, term.Card{Title: "remove " + string(body.Name), Fields: []term.Field{
			term.NewField("now", "it has left its pool, was removed before a restore, or its enrolment is unverified"),
			term.NewField("then", "it cannot rejoin, and will end its sessions under grants as soon as it is connected")}})
	}
	if err != nil {
		return err
	}
	return submitRemoval(ctx, c, body)
}

// confirmRemoval prompts for confirmation unless --yes was given, because a removal cannot be undone.
func confirmRemoval(ctx context.Context, c *cli.Connection, host hostview.Host, yes bool) error {
	if yes {
		return nil
	}
	return c.Confirm(ctx, term.Card{Title: "remove " + string(host.Name), Fields: []term.Field{
		term.NewField("labels", cli.Labels(host.Labels)),
		{Label: "addresses", Lines: host.Addresses},
		term.NewField("enrolled", c.Instant(host.Enrolled.Enrolment.Created)+", with a token from "+
			host.Enrolled.SignedBy()),
		term.NewField("seen", host.ReadinessCells(c.Clock())[0].Text),
		term.NewField("then",
			"its sessions under grants end, it is no longer enrolled, and its name can be reused")}})
}
