package requests

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/ssh"
)

// endJSON is what withdraw, return and revoke print with -o json.
type endJSON struct {
	Request broker.RequestID `json:"request,omitzero"`
	Grant   broker.GrantID   `json:"grant,omitzero"`
	How     statement.How    `json:"how"`
	Index   uint64           `json:"index"`

	// the hosts that reported within a moment that it has ended there
	EndedOn    []broker.EndedOn     `json:"ended_on,omitempty"`
	Unanswered []statement.HostName `json:"unanswered,omitempty"`
}

// WithdrawCommand is pim-ssh withdraw.
func WithdrawCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Withdraw, "withdraw ID", "take back your own pending request",
		cli.CompleteIDs(env, ownRequests))
}

// ReturnCommand is pim-ssh return.
func ReturnCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Return, "return ID", "give back your own grant before its window ends",
		cli.CompleteIDs(env, ssh.OwnGrants))
}

// RevokeCommand is pim-ssh revoke.
func RevokeCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Revoke, "revoke ID", "end somebody's grant at once",
		cli.CompleteIDs(env, ssh.AllGrants))
}

func endCommand(env *cli.Env, how statement.How, use, short string, complete cobra.CompletionFunc) *cobra.Command {
	var reason string
	var noWait bool
	cmd := &cobra.Command{
		Use:               use,
		Short:             short,
		Args:              cli.OneArg("ID", "pim-ssh status"),
		ValidArgsFunction: complete,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return end(cmd.Context(), c, how, args[0], reason, noWait || how == statement.Withdraw)
		},
	}
	cmd.Flags().StringVar(&reason, "why", "", "a reason, in a `TEXT` that stays in the log")
	if how != statement.Withdraw {
		cmd.Long = "Ends a grant and its sessions at once. Its extensions end with it, granted or pending."
		cmd.Flags().BoolVar(&noWait, "no-wait", false, "do not wait until the hosts report that it has ended there")
	}
	return cmd
}

func end(ctx context.Context, c *cli.Connection, how statement.How, id, reason string, noWait bool) error {
	stem, err := resolveID(ctx, c, how, id)
	if err != nil {
		return err
	}
	body, out := statement.End{How: how, Reason: reason}, endJSON{How: how}
	if how == statement.Withdraw {
		body.Request, out.Request = string(stem.Request()), stem.Request()
	} else {
		body.Grant, out.Grant = string(stem.Grant()), stem.Grant()
	}
	begun := c.Now()
	answer, err := c.End(ctx, body)
	if broker.KindOf(err) == broker.Conflict && how == statement.Withdraw {
		return suggestReturn(ctx, c, stem, err)
	}
	if err != nil {
		return err
	}
	out.Index = answer.Index
	var problem error
	if how != statement.Revoke {
		problem = c.Grants.Remove(stem)
	}
	if !c.JSON() {
		c.Term.Result("%s%s", out.Request, out.Grant)
		c.Term.Info("%s", map[statement.How]string{
			statement.Withdraw: "withdrawn", statement.Return: "returned; its sessions end now",
			statement.Revoke: "revoked; its sessions end now",
		}[how])
	}
	if !noWait {
		waitForHosts(ctx, c, stem, begun, &out)
	}
	if c.JSON() {
		problem = errors.Join(problem, c.Term.JSON(out))
	}
	return problem
}

// suggestReturn gives the refusal of a withdrawal the hint to return the grant, when the request has one that lasts.
func suggestReturn(ctx context.Context, c *cli.Connection, stem broker.Stem, refusal error) error {
	r, err := c.Find(ctx, string(stem.Request()))
	if err != nil || r.Grant == nil || !IsOpen(r, c.Clock()) {
		return refusal
	}
	return broker.Refusef(broker.Conflict, "pim-ssh return "+cli.ShortID(r.GrantID()), "%v", refusal)
}

// resolveID completes the first characters of an id. For a whole id it asks no broker, so that ending works also when
// what a broker shows does not verify.
func resolveID(ctx context.Context, c *cli.Connection, how statement.How, id string) (broker.Stem, error) {
	if stem, err := broker.ParseStem(client.BareID(id)); err == nil {
		return stem, nil
	}
	r, err := c.Find(ctx, id)
	if broker.KindOf(err) == broker.Missing && how != statement.Withdraw {
		return "", cli.Missing("pim-ssh status", "no grant %s", id)
	}
	if err != nil {
		return "", err
	}
	if how != statement.Withdraw && r.Grant == nil {
		return "", cli.Missing("pim-ssh withdraw "+cli.ShortID(r.ID()), "%s is not a grant", r.ID())
	}
	return r.Dossier.Stem(), nil
}

const (
	hostsTimeout = 5 * time.Second // how long the hosts of an ended grant may take to report
	hostsPause   = 100 * time.Millisecond
)

// hostReports is how far the end of a grant has come: each host reports once nothing runs under the grant there.
type hostReports struct {
	hosts   []statement.HostName
	endedOn []broker.EndedOn
	took    time.Duration
}

// waitForHosts waits a moment for the hosts' reports, and prints how far they are. A problem with that is no failure:
// the end is filed.
func waitForHosts(ctx context.Context, c *cli.Connection, stem broker.Stem, begun time.Time, out *endJSON) {
	reports, err := readReports(ctx, c, stem, begun)
	out.EndedOn, out.Unanswered = reports.endedOn, reports.missing()
	switch {
	case err != nil:
		c.Term.Warn("cannot tell on which hosts it has ended: %v", err)
	case !c.JSON():
		printReports(ctx, c, stem, reports)
	}
}

func readReports(ctx context.Context, c *cli.Connection, stem broker.Stem, begun time.Time) (hostReports, error) {
	ctx, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	var reports hostReports
	for {
		r, err := c.Grant(ctx, string(stem.Grant()))
		reports.took = c.Now().Sub(begun)
		switch {
		case err != nil && ctx.Err() != nil && reports.hosts != nil:
			return reports, nil
		case err != nil:
			return reports, err
		}
		if reports.endedOn = r.GrantView.EndedOn; reports.hosts == nil {
			reports.hosts = c.HostsUnder(ctx, *r.Grant)
			if len(reports.missing()) > 0 {
				reports.hosts = stillEnrolled(ctx, c, reports.hosts)
			}
		}
		if len(reports.missing()) == 0 {
			return reports, nil
		}
		select {
		case <-ctx.Done():
			return reports, nil
		case <-time.After(hostsPause):
		}
	}
}

// stillEnrolled leaves out the hosts that were removed since the grant: they report nothing.
func stillEnrolled(ctx context.Context, c *cli.Connection, names []statement.HostName) []statement.HostName {
	hosts, err := c.Hosts(ctx)
	if err != nil {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name statement.HostName) bool {
		_, enrolled := hosts[name]
		return !enrolled
	})
}

// missing returns the hosts that have not reported.
func (h hostReports) missing() []statement.HostName {
	return slices.DeleteFunc(slices.Clone(h.hosts), func(host statement.HostName) bool {
		return slices.ContainsFunc(h.endedOn, func(e broker.EndedOn) bool { return e.Host == host })
	})
}

// line is "ended on 12 of 12 hosts, 3 sessions, 0.4 s".
func (h hostReports) line() string {
	sessions, reported := 0, 0
	for _, e := range h.endedOn {
		if slices.Contains(h.hosts, e.Host) {
			reported++
			sessions += e.Sessions
		}
	}
	return fmt.Sprintf("ended on %d of %s, %s, %.1f s", reported, cli.Count(len(h.hosts), "host"),
		cli.Count(sessions, "session"), h.took.Seconds())
}

// printReports prints how far the end has come, and what holds for the hosts that have not reported.
func printReports(ctx context.Context, c *cli.Connection, stem broker.Stem, reports hostReports) {
	c.Term.Info("%s%s", reports.line(), cli.Unverified)
	missing := reports.missing()
	if len(missing) == 0 {
		return
	}
	lastSeen := map[statement.HostName]statement.Time{}
	if brokers, err := c.API(ctx); err == nil {
		all, _ := brokers.Hosts(ctx) // a host that is not in the answer was never seen
		for _, host := range all.Hosts {
			lastSeen[host.Name] = host.LastSeen
		}
	}
	for _, host := range missing {
		c.Term.Info("%s has not reported the end yet: %s", host, cli.LastContact(lastSeen[host], c.Clock()))
	}
	c.Term.Info("a host that is cut off starts nothing once the role's offline bound is over. It ends what runs when the window ends, or when it is back")
	c.Term.Info("later: pim-ssh show %s -o json", stem.Grant())
}

// End ends a request or a grant as withdraw, return and revoke do, after the person's consent.
func End(ctx context.Context, c *cli.Connection, r client.Request, how statement.How, reason string,
	consent cli.Consent) error {
	question := fmt.Sprintf("%s %s of %s, on %s?", how, r.Role, r.Person, summary.Some(summary.Scope(r.Hosts, r.Labels), ", "))
	if err := consent(ctx, Card(ctx, c, r), question); err != nil {
		return err
	}
	return end(ctx, c, how, string(r.ID()), reason, how == statement.Withdraw)
}

// HowToEnd returns how the person can end a request or its grant now, and "" if they cannot.
func HowToEnd(c *cli.Connection, r client.Request) statement.How {
	switch {
	case !IsOpen(r, c.Clock()):
	case c.Owns(r) && r.Grant == nil:
		return statement.Withdraw
	case c.Owns(r):
		return statement.Return
	case r.Grant != nil && fsm.MayRevoke(c.Policy(), c.Person(), r.Role):
		return statement.Revoke
	}
	return ""
}
