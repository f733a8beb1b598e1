package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/alertview"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/term"
)

func notForAlerts(c *cli.Connection) string {
	if doc := c.Policy(); doc.Operator(c.Person()) || doc.Auditor(c.Person()) {
		return ""
	}
	return "Only operators and auditors can view alerts." + requestAdvice(c, statement.Operator, statement.Auditor)
}

type alertRow struct {
	alert.Alert
	Cause, Try  string
	Own, Ticked bool
}

// alertGroup is the alerts of one cause and severity.
type alertGroup struct {
	few[alertRow]
	Cause    string
	Severity policy.Severity
}

func openAlerts(ctx context.Context, c *cli.Connection) ([]alert.Alert, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	return auditquery.Alerts(ctx, brokers, false)
}

// readAlertRows returns the open alerts by severity, then by cause, and then the newest first.
func readAlertRows(ctx context.Context, c *cli.Connection) (rows []alertRow, _ error) {
	open, err := openAlerts(ctx, c)
	for _, a := range slices.Backward(open) {
		rows = append(rows, alertRow{Alert: a, Cause: alert.Title(a.Rule), Try: alertview.NextStep(c, a),
			Own: a.NeedsOtherAt(c.Policy(), c.Person(), c.Clock())})
	}
	rank := func(a alertRow) int {
		return slices.Index([]policy.Severity{policy.Critical, policy.Warning, policy.Info}, a.Severity)
	}
	slices.SortStableFunc(rows, func(a, b alertRow) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Cause, b.Cause)) })
	return rows, err
}

// groupAlerts puts alerts with the same rule and severity into one group, however many there are. The rows must be in
// the order that readAlertRows returns, so that such alerts are adjacent.
func groupAlerts(rows []alertRow) (groups []alertGroup) {
	for i, a := range rows {
		if i == 0 || a.Rule != rows[i-1].Rule || a.Severity != rows[i-1].Severity {
			link := "alerts?" + url.Values{"rule": {string(a.Rule)}, "severity": {string(a.Severity)}}.Encode()
			groups = append(groups, alertGroup{few[alertRow]{Link: link}, a.Cause, a.Severity})
		}
		last := &groups[len(groups)-1]
		last.Rows = append(last.Rows, a)
		last.Total++
	}
	return groups
}

type alertsPage struct {
	layout.List[alertRow]
	Groups []alertGroup
	// IsPaged is true if the alerts are shown as an ordinary paged list. Otherwise the page shows only the first few
	// alerts of each kind, so that a flood of one kind cannot hide the others.
	IsPaged bool
	Typed   url.Values
}

func readAlerts(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	rows, err := readAlertRows(ctx, c)
	if err != nil {
		return content{}, err
	}
	// Warnings about hosts appear at the top of the page. Skip them if there is a critical alert, which must come
	// first.
	if len(rows) == 0 || rows[0].Severity != policy.Critical {
		hostview.WarnOfRefusingHosts(ctx, c)
	}

	for i, a := range rows {
		rows[i].Ticked = slices.Contains(query["alert"], a.ID.String())
	}
	p := alertsPage{Typed: query, List: layout.NewList("alerts", query, rows, func(a alertRow) string {
		return fmt.Sprintln(a.ID, a.Rule, a.Cause, a.Person, a.Actors, a.Role, a.Host, a.Request, a.Text)
	}, []layout.Facet[alertRow]{
		{Name: "severity", Label: "Severity", Of: func(a alertRow) string { return string(a.Severity) }},
		{Name: "rule", Label: "Rule", Of: func(a alertRow) string { return string(a.Rule) }},
	}...)}

	p.IsPaged = query.Get("rule") != "" || len(p.Rows) == len(p.Matches)
	if p.IsPaged {
		p.Groups = groupAlerts(p.Rows)
	} else {
		for _, g := range groupAlerts(p.Matches) {
			g.few = fewOf(g.Rows, g.Link+"&q="+url.QueryEscape(p.Search))
			p.Groups = append(p.Groups, g)
		}
	}
	return content{layout.Counted("Alerts", len(rows)), "alerts", p}, nil
}

func acknowledge(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	why := strings.TrimSpace(fields.Get("why"))
	if why == "" || len(fields["alert"]) == 0 {
		return link{}, cli.Usage("", "select the alerts that you have investigated, and describe what you found")
	}

	open, err := openAlerts(ctx, c)
	if err != nil {
		return link{}, err
	}

	var chosen []alert.Alert
	card := term.Card{Title: "alerts" + cli.Unverified}
	for _, a := range open {
		if slices.Contains(fields["alert"], a.ID.String()) && !a.NeedsOtherAt(c.Policy(), c.Person(), c.Clock()) {
			chosen = append(chosen, a)
			card = card.With([]term.Field{term.NewField(string(a.Severity), fmt.Sprintf("%s, %s, %s", a.ID, a.Rule, a.At)),
				{Lines: []string{a.Text}, Quoted: true}})
		}
	}
	if len(chosen) == 0 {
		return link{}, cli.Missing("", "nothing to acknowledge: the selected alerts are no longer open, or are about you")
	}

	count := text.Count(len(chosen), "alert")
	if err := withReason(consent, why)(ctx, card, "acknowledge "+count+"?"); err != nil {
		return link{}, err
	}

	done, err := alertview.Acknowledge(ctx, c, chosen, why)
	if err != nil {
		return link{}, err
	}
	c.Term.Info("acknowledged %s", text.Count(len(done), "alert"))
	return link{"Back to Alerts", "alerts"}, nil
}
