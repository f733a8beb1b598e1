package readiness

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/term"
)

// CheckStatus says what needs attention now, as opposed to what the setup lacks. cluster and errCluster are the result
// of reading the cluster. A user who oversees nothing gets no results.
func CheckStatus(ctx context.Context, c *cli.Connection, cluster api.Cluster, errCluster error) []Result {
	if !c.Oversees() {
		return nil
	}
	inbox, errInbox := requestflow.ReadInbox(ctx, c)
	if len(inbox.Unread) > 0 {
		errInbox = cmp.Or(errInbox, errors.New(strings.Join(inbox.Unread, "; ")))
	}

	status := func(id, title string, r Result, err error) Result {
		if err != nil {
			r = unchecked(err)
		}
		return Result{Check: id, Title: title, State: r.State, Summary: r.Summary, Steps: r.Steps, isStatus: true}
	}
	hosts, errHosts := hostsStatus(ctx, c)
	alerts, errAlerts := alertsStatus(ctx, c)
	reviews, errReviews := reviewsStatus(ctx, c)
	return []Result{
		status("cluster", "Brokers", clusterStatus(cluster), errCluster),
		status("hosts", "Hosts", hosts, errHosts),
		status("alerts", "Alerts", alerts, errAlerts),
		status("reviews", "Reviews", reviews, errReviews),
		status("inbox", "Waiting", inboxStatus(c, inbox), errInbox),
	}
}

func clusterStatus(shown api.Cluster) Result {
	var silent []statement.BrokerName
	for _, b := range shown.Voters() {
		if !b.Reachable {
			silent = append(silent, b.Name)
		}
	}
	if len(silent) > 0 {
		return missing("no answer from %s", cli.List(silent)).run("pim-ssh cluster status")
	}
	return present("%s answering", text.Count(len(shown.Voters()), "voting broker"))
}

func hostsStatus(ctx context.Context, c *cli.Connection) (Result, error) {
	list, err := reader.ReadHostList(ctx, c.Client)
	if err != nil {
		return Result{}, err
	}
	hosts, err := hostview.ListFrom(ctx, c, list)
	var unready []statement.HostName
	for _, h := range lists.Drop(hosts, hostview.Host.IsReady) {
		unready = append(unready, h.Name)
	}
	if len(unready) > 0 {
		return missing("silent or not ready: %s", summary.Some(unready, ", ")).run("pim-ssh host list"), err
	}
	return present("%s ready", text.Count(len(hosts), "host")), err
}

func alertsStatus(ctx context.Context, c *cli.Connection) (Result, error) {
	open, err := c.Read(ctx, func(brokers *api.Client, ctx context.Context) ([]alert.Alert, error) {
		return auditquery.Alerts(ctx, brokers, false)
	})
	if len(open) == 0 {
		return present("none is open"), err
	}
	critical := lists.Keep(open, func(a alert.Alert) bool { return a.Severity == policy.Critical })
	return missing("%d open, %d critical", len(open), len(critical)).run("pim-ssh alerts"), err
}

// reviewsStatus also counts the reviews that other users must do, as far as this user may see them.
func reviewsStatus(ctx context.Context, c *cli.Connection) (Result, error) {
	grants, errGrants := c.Read(ctx, (*api.Client).Reviews)
	sessions, invalid, errSessions := hostview.BreakglassSessions(ctx, c)
	if invalid > 0 {
		errSessions = errors.New(text.Count(invalid, "break-glass or console session") + " failed verification")
	}
	r := present("none that you can see is open")
	if n := len(grants) + len(sessions); n > 0 {
		r = missing("%s of emergency access not done", text.Count(n, "review")).run("pim-ssh inbox")
	}
	return r, cmp.Or(errGrants, errSessions)
}

func inboxStatus(c *cli.Connection, inbox requestflow.Inbox) Result {
	requests := inbox.Requests(c)
	if n := len(requests.Summaries) + requests.Skipped; n+len(inbox.Policy) > 0 {
		return missing("%s and %s for you", text.Count(n, "request"), text.Count(len(inbox.Policy), "policy task")).run("pim-ssh inbox")
	}
	if a := c.Announced(); a != nil {
		return missing("policy revision %d is about to take effect", a.Revision).run("pim-ssh policy log")
	}
	return present("nothing for you")
}

// printStatus gives each result one line, with its next command.
func printStatus(c *cli.Connection, results []Result, isWorking bool) {
	heading := "All is well now:"
	for _, r := range results {
		if r.State == isMissing || !isWorking {
			heading = "Needs attention now:"
			break
		} else if r.State == isUnchecked {
			heading = "Not everything could be checked:"
		}
	}

	c.Term.Result("%s", term.Strong(heading))
	for _, r := range results {
		line := r.Summary
		if r.State == isUnchecked {
			line = "not checked: " + line
		} else if r.isStatus && len(r.Steps) > 0 { // the other checks' steps follow below
			line += "; run: " + c.InProfile(r.Steps[0].Command)
		}
		mark := "!"
		if r.IsInPlace() {
			mark = "-"
		}
		c.Term.Result("%s %s: %s", mark, r.Title, line)
	}
}
