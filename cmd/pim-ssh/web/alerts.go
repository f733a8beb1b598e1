package web

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"pim-ssh/broker/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/alerts"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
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
	When, Try   string
	Own, Ticked bool
}

func openAlerts(ctx context.Context, c *cli.Connection) ([]alert.Alert, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	return brokers.Alerts(ctx, false)
}

func readAlerts(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	open, err := openAlerts(ctx, c)
	if err != nil {
		return content{}, err
	}
	hosts.WarnOfRefusingHosts(ctx, c)
	var rows []alertRow
	for _, a := range slices.Backward(open) {
		rows = append(rows, alertRow{a, span(c.Clock().Sub(a.At)) + " ago", alerts.NextStep(c, a), a.Involves(c.Person()),
			slices.Contains(query["alert"], a.ID.String())})
	}
	return content{counted("Alerts", len(rows)), "alerts", struct {
		Rows  []alertRow
		Typed url.Values
	}{rows, query}}, nil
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
	var ids []statement.AlertID
	card := term.Card{Title: "alerts" + cli.Unverified}
	for _, a := range open {
		if slices.Contains(fields["alert"], a.ID.String()) && !a.Involves(c.Person()) {
			ids = append(ids, a.ID)
			card = card.With([]term.Field{{Label: string(a.Severity), Lines: []string{fmt.Sprintf("%s, %s, %s", a.ID, a.Rule, a.At)}},
				{Lines: []string{a.Text}, Quoted: true}})
		}
	}
	if len(ids) == 0 {
		return link{}, cli.Missing("", "nothing to acknowledge: the selected alerts are no longer open, or are about you")
	}
	count := cli.Count(len(ids), "alert")
	if err := withReason(consent, why)(ctx, card, "acknowledge "+count+"?"); err != nil {
		return link{}, err
	}
	if err := alerts.Acknowledge(ctx, c, ids, why); err != nil {
		return link{}, err
	}
	c.Term.Info("acknowledged %s", count)
	return link{"Back to Alerts", "alerts"}, nil
}
