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
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/ssh"
)

// endJSON is what cancel, withdraw, return and revoke print with -o json.
type endJSON struct {
	Request broker.RequestID `json:"request,omitzero"`
	Grant   broker.GrantID   `json:"grant,omitzero"`
	How     statement.How    `json:"how"`
	Index   uint64           `json:"index"`

	// the hosts that reported within a moment that it has ended there
	EndedOn    []broker.EndedOn     `json:"ended_on,omitempty"`
	Unanswered []statement.HostName `json:"unanswered,omitempty"`
}

// WithdrawCommand is pim-ssh withdraw, which cancel has replaced in the help.
func WithdrawCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Withdraw, &cobra.Command{
		Use:               "withdraw ID",
		Short:             "withdraw your own pending request",
		Long:              "pim-ssh cancel does the same, and also ends grants.",
		Example:           "  pim-ssh withdraw r-7k2mq",
		ValidArgsFunction: cli.CompleteIDs(env, ownRequests),
	})
}

// ReturnCommand is pim-ssh return, which cancel has replaced in the help.
func ReturnCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Return, &cobra.Command{
		Use:               "return ID",
		Short:             "end your own grant early",
		Long:              endsGrantHelp + "\npim-ssh cancel does the same, and also withdraws pending requests.",
		Example:           "  pim-ssh return g-7k2mq",
		ValidArgsFunction: cli.CompleteIDs(env, ssh.OwnGrants),
	})
}

// RevokeCommand is pim-ssh revoke.
func RevokeCommand(env *cli.Env) *cobra.Command {
	return endCommand(env, statement.Revoke, &cobra.Command{
		Use:               "revoke ID",
		Short:             "end another user's grant immediately",
		Long:              endsGrantHelp + "\nTo refuse a request that is still pending, use pim-ssh deny.",
		Example:           `  pim-ssh revoke g-7k2mq --why "INC-42 is resolved"`,
		ValidArgsFunction: cli.CompleteIDs(env, ssh.AllGrants),
	})
}

const endsGrantHelp = "The grant's sessions end immediately, and so do its extensions, granted or pending."

// endFlags are the flags of cancel, withdraw, return and revoke.
type endFlags struct {
	reason string
	noWait bool
}

func (f *endFlags) register(cmd *cobra.Command, endsGrants bool) {
	cmd.Flags().StringVar(&f.reason, "why", "", "the reason; this `TEXT` is kept in the audit log")
	if endsGrants {
		cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "do not wait for the hosts to confirm that the grant has ended")
	}
}

// endCommand completes a command that ends a request or a grant in one fixed way.
func endCommand(env *cli.Env, how statement.How, cmd *cobra.Command) *cobra.Command {
	var flags endFlags
	flags.register(cmd, how != statement.Withdraw)
	cmd.Args = cli.OneArg("ID", "pim-ssh status")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := env.Connect(cmd.Context())
		if err != nil {
			return err
		}
		return end(cmd.Context(), c, how, args[0], flags)
	}
	return cmd
}

func end(ctx context.Context, c *cli.Connection, how statement.How, id string, flags endFlags) error {
	stem, err := resolveID(ctx, c, how, id)
	if err != nil {
		return err
	}
	body, out := statement.End{How: how, Reason: flags.reason}, endJSON{How: how}
	if how == statement.Withdraw {
		body.Request, out.Request = string(stem.Request()), stem.Request()
	} else {
		body.Grant, out.Grant = string(stem.Grant()), stem.Grant()
	}
	begun := c.Now()
	answer, err := c.End(ctx, body)
	if err != nil {
		return explainFailedEnd(ctx, c, how, stem, err)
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
	if !flags.noWait && how != statement.Withdraw {
		waitForHosts(ctx, c, stem, begun, &out)
	}
	if c.JSON() {
		problem = errors.Join(problem, c.Term.JSON(out))
	}
	return problem
}

// explainFailedEnd gives the right next command when the ID is of the other kind: a withdrawal of a request that has
// been granted, or a return or revocation of one that has not.
func explainFailedEnd(ctx context.Context, c *cli.Connection, how statement.How, stem broker.Stem, refusal error) error {
	mayBeGranted := how == statement.Withdraw && broker.KindOf(refusal) == broker.Conflict
	mayBePending := how != statement.Withdraw && broker.KindOf(refusal) == broker.Missing
	if !mayBeGranted && !mayBePending {
		return refusal
	}
	r, err := c.Find(ctx, string(stem.Request()))
	switch {
	case err == nil && mayBeGranted && r.Grant != nil && requestview.IsOpen(r, c.Clock()):
		return broker.Refusef(broker.Conflict, endHint(c, r), "%v", refusal)
	case err == nil && mayBePending && r.Grant == nil:
		return notAGrant(c, r)
	}
	return refusal
}

func notAGrant(c *cli.Connection, r client.Request) error {
	return cli.Missing(endHint(c, r), "%s is not a grant: the request is %s", r.ID(), r.State(c.Clock()))
}

// resolveID completes the first characters of an id. For a whole id it asks no broker, so that ending works also when
// what a broker shows does not verify.
func resolveID(ctx context.Context, c *cli.Connection, how statement.How, id string) (broker.Stem, error) {
	if stem, err := broker.ParseStem(client.BareID(id)); err == nil {
		return stem, nil
	}
	r, err := c.Find(ctx, id)
	if broker.KindOf(err) == broker.Missing && how != statement.Withdraw {
		return "", cli.Missing("pim-ssh status", "no such grant: %s", id)
	}
	if err != nil {
		return "", err
	}
	if how != statement.Withdraw && r.Grant == nil {
		return "", notAGrant(c, r)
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
		c.Term.Warn("cannot check on which hosts the grant has ended: %v", err)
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
	c.Term.Info("a disconnected host stops accepting new sessions after the role's offline limit, and ends running " +
		"sessions when it reconnects or the grant expires")
	c.Term.Info("to check again later: pim-ssh show %s --json", stem.Grant())
}

// End ends a request or a grant as withdraw, return and revoke do, after the person's consent.
func End(ctx context.Context, c *cli.Connection, r client.Request, how statement.How, reason string,
	consent cli.Consent) error {
	question := fmt.Sprintf("%s %s of %s, on %s?", how, r.Role, r.Person, summary.Some(summary.Scope(r.Hosts, r.Labels), ", "))
	if err := consent(ctx, requestview.Card(ctx, c, r), question); err != nil {
		return err
	}
	return end(ctx, c, how, string(r.ID()), endFlags{reason: reason})
}

// HowToEnd returns how the person can end a request or its grant now, and "" if they cannot.
func HowToEnd(c *cli.Connection, r client.Request) statement.How {
	switch {
	case !requestview.IsOpen(r, c.Clock()):
	case c.Owns(r) && r.Grant == nil:
		return statement.Withdraw
	case c.Owns(r):
		return statement.Return
	case r.Grant != nil && fsm.MayRevoke(c.Policy(), c.Person(), r.Role):
		return statement.Revoke
	}
	return ""
}
