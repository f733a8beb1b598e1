package requests

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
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
	hostsTimeout = 5 * time.Second        // how long the hosts of an ended grant may take to report
	hostsPause   = 100 * time.Millisecond // for each thousand hosts, or part of it: each answer lists all that reported
	maxNamed     = 20                     // hosts that have not reported, in the text
)

// hostReports is how far the end of a grant has come: each host reports once nothing runs under the grant there.
type hostReports struct {
	hosts   []api.HostView // as brokers show them
	endedOn []broker.EndedOn
	took    time.Duration
}

// waitForHosts waits a moment for the hosts' reports, and prints how far they are. A problem with that is no failure:
// the end is filed.
func waitForHosts(ctx context.Context, c *cli.Connection, stem broker.Stem, begun time.Time, out *endJSON) {
	reports, err := readReports(ctx, c, stem, begun)
	out.EndedOn = reports.endedOn
	for _, host := range reports.missing() {
		out.Unanswered = append(out.Unanswered, host.Name)
	}
	switch {
	case err != nil:
		c.Term.Warn("cannot tell on which hosts it has ended: %v", err)
	case !c.JSON():
		printReports(c, stem, reports)
	}
}

func readReports(ctx context.Context, c *cli.Connection, stem broker.Stem, begun time.Time) (hostReports, error) {
	wait, cancel := context.WithTimeout(ctx, hostsTimeout)
	defer cancel()
	var reports hostReports
	for {
		r, err := c.Grant(wait, string(stem.Grant()))
		reports.took = c.Now().Sub(begun)
		switch {
		case err != nil && wait.Err() != nil && reports.hosts != nil:
			return reports, nil
		case err != nil:
			return reports, err
		}
		if reports.endedOn = r.GrantView.EndedOn; reports.hosts == nil {
			if reports.hosts, err = awaitedHosts(ctx, c, *r.Grant, reports.endedOn); err != nil {
				return reports, err
			}
		}
		if len(reports.missing()) == 0 {
			return reports, nil
		}
		select {
		case <-wait.Done():
			return reports, nil
		case <-time.After(hostsPause * time.Duration(1+len(reports.hosts)/1000)):
		}
	}
}

// awaitedHosts returns the hosts of a grant. Unless all have reported, it leaves out those that were removed since: they
// report nothing. Like the reports, the list is the brokers' word: to verify ten thousand enrolments takes longer than
// the whole wait.
func awaitedHosts(ctx context.Context, c *cli.Connection, g broker.Grant, ended []broker.EndedOn) ([]api.HostView, error) {
	named := hostReports{endedOn: ended}
	for _, name := range g.Hosts {
		named.hosts = append(named.hosts, api.HostView{Name: name})
	}
	if len(g.Hosts) > 0 && len(named.missing()) == 0 {
		return named.hosts, nil
	}
	var shown api.Hosts
	brokers, err := c.API(ctx)
	if err == nil {
		shown, err = brokers.Hosts(ctx)
	}
	if err != nil && len(g.Hosts) > 0 {
		return named.hosts, nil
	}
	awaited := []api.HostView{}
	for _, h := range shown.Hosts {
		if g.Names(h.Name, h.Labels) && (len(g.Hosts) > 0 || g.Reach.Selects(h.Name, h.Labels)) {
			awaited = append(awaited, h)
		}
	}
	return awaited, err
}

// sessions returns how many sessions each host that reported has ended.
func (h hostReports) sessions() map[statement.HostName]int {
	byHost := map[statement.HostName]int{}
	for _, e := range h.endedOn {
		byHost[e.Host] = e.Sessions
	}
	return byHost
}

// missing returns the hosts that have not reported.
func (h hostReports) missing() []api.HostView {
	byHost := h.sessions()
	return slices.DeleteFunc(slices.Clone(h.hosts), func(host api.HostView) bool {
		_, reported := byHost[host.Name]
		return reported
	})
}

// line is "ended on 12 of 12 hosts, 3 sessions, 0.4 s".
func (h hostReports) line() string {
	sessions, byHost := 0, h.sessions()
	for _, host := range h.hosts {
		sessions += byHost[host.Name]
	}
	return fmt.Sprintf("ended on %d of %s, %s, %.1f s", len(h.hosts)-len(h.missing()), cli.Count(len(h.hosts), "host"),
		cli.Count(sessions, "session"), h.took.Seconds())
}

// printReports prints how far the end has come, and what holds for the hosts that have not reported.
func printReports(c *cli.Connection, stem broker.Stem, reports hostReports) {
	c.Term.Info("%s%s", reports.line(), cli.Unverified)
	missing := reports.missing()
	if len(missing) == 0 {
		return
	}
	for _, host := range missing[:min(len(missing), maxNamed)] {
		c.Term.Info("%s has not reported the end yet: %s", host.Name, cli.LastContact(host.LastSeen, c.Clock()))
	}
	if more := len(missing) - maxNamed; more > 0 {
		c.Term.Info("no report yet from %s", cli.Count(more, "more host"))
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
