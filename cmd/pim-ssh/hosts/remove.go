package hosts

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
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
			"can be reused for another machine.",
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
	if !c.Policy().Operator(c.Person()) {
		return cli.Denied("ask one of: "+cli.List(c.Policy().Operators), "you are not an operator")
	}
	shown, err := Seen(ctx, c)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(shown, func(h Host) bool { return h.Name == name })
	if at < 0 {
		return removeDropped(ctx, c, name, why, yes, shown)
	}
	known, err := c.KnownHosts(string(name))
	if err != nil {
		return err
	}
	host := known[name]
	if err := confirmRemoval(ctx, c, host, yes); err != nil {
		return err
	}
	body := statement.Removal{Name: name, Identity: host.Enrolment.Identity, Why: why}
	if err := submitRemoval(ctx, c, body); err != nil || c.JSON() {
		return err
	}
	if shown[at].Fresh {
		c.Term.Info("removed; its sessions under grants end now")
	} else {
		c.Term.Info("removed; %s, and will end its sessions under grants when it reconnects",
			cli.LastContact(shown[at].LastSeen, c.Clock()))
	}
	c.Term.Info("to restore the host's /etc, run pim-hostd release on it; to enrol another machine with this name, "+
		"run: pim-ssh host token %s",
		name)
	return nil
}

// submitRemoval signs and files a removal, and prints the result.
func submitRemoval(ctx context.Context, c *cli.Connection, body statement.Removal) (err error) {
	if body.Head, err = c.Head(statement.KindRemoval, client.FilingLife); err != nil {
		return err
	}
	answer, err := c.Submit(ctx, body)
	if err != nil {
		return err
	}
	if _, err := c.Hosts(ctx); err != nil { // which takes it from this person's known-hosts
		c.Term.Warn("cannot remove %s from your known hosts yet: %v", body.Name, err)
	}
	if c.JSON() {
		return c.Term.JSON(removedJSON{body.Name, body.Identity, answer.Index})
	}
	c.Term.Result("%s", body.Name)
	return nil
}

// removeDropped removes a machine that has left its pool, and could return. Only brokers know its identity, so one of a
// listed host is refused: that host would obey the removal.
func removeDropped(ctx context.Context, c *cli.Connection, name statement.HostName, why string, yes bool, listed []Host) error {
	missing := cli.Missing("pim-ssh host list", "no such host: %s", name)
	pool, inPool := c.Policy().PoolOf(string(name))
	if !inPool {
		return missing
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return err
	}
	identity, err := brokers.DroppedHost(ctx, name)
	if err != nil || identity == "" ||
		slices.ContainsFunc(listed, func(h Host) bool { return h.enrolled.Enrolment.Identity == identity }) {
		return cmp.Or(err, missing)
	}
	if !yes {
		err = c.Confirm(ctx, term.Card{Title: "remove " + string(name), Fields: []term.Field{
			{Label: "now", Lines: []string{"it has left pool " + string(pool)}},
			{Label: "then", Lines: []string{"it cannot rejoin, and will end its sessions under grants when it reconnects"}}}})
	}
	if err != nil {
		return err
	}
	return submitRemoval(ctx, c, statement.Removal{Name: name, Identity: identity, Why: why})
}

// confirmRemoval asks, unless --yes was typed: a removal cannot be taken back.
func confirmRemoval(ctx context.Context, c *cli.Connection, host client.Host, yes bool) error {
	if yes {
		return nil
	}
	return c.Confirm(ctx, term.Card{Title: "remove " + string(host.Token.Name), Fields: []term.Field{
		{Label: "labels", Lines: []string{cli.Labels(host.Token.Labels)}},
		{Label: "enrolled", Lines: []string{c.Instant(host.Enrolment.Created) + ", with a token from " +
			host.SignedBy()}},
		{Label: "then",
			Lines: []string{"its sessions under grants end, it is no longer enrolled, and its name can be reused"}}}})
}
