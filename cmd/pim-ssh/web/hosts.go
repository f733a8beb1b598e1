package web

import (
	"context"
	"net/url"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/term"
)

type hostRow struct {
	Name                               statement.HostName
	Labels, Seen, Mode, Version, Ready string
	Fresh                              bool
	Tone                               string // the class of Ready
}

func readHosts(ctx context.Context, c *cli.Connection, _ url.Values) (content, error) {
	seen, err := hosts.Seen(ctx, c)
	if err != nil {
		return content{}, err
	}
	hosts.WarnOfTrouble(c, seen)
	hosts.WarnOfEntries(c, hosts.EntriesOrWarn(ctx, c))
	var rows []hostRow
	for _, h := range seen {
		state := h.Readiness(c.Clock())
		rows = append(rows, hostRow{h.Name, cli.Labels(h.Labels), state[0], state[1], state[2], state[3], h.Fresh, toneOf(h)})
	}
	return content{counted("Hosts", len(rows)), "hosts", struct {
		Rows     []hostRow
		Oversees bool
	}{rows, c.Oversees()}}, nil
}

// toneOf is good only for a host that enforces and has no finding.
func toneOf(h hosts.Host) string {
	switch {
	case h.Ready == nil:
		return ""
	case len(h.Refusals) > 0:
		return "bad"
	case *h.Ready && h.Mode == statement.Enforcing:
		return "good"
	}
	return "warn"
}

func readHost(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	name, err := statement.ParseHostName(query.Get("name"))
	if err != nil {
		return content{}, cli.Usage("", "%v", err)
	}
	h, err := hosts.Named(ctx, c, name)
	if err != nil {
		return content{}, err
	}
	hosts.WarnOfCeilings(c, h)
	hosts.WarnOfSignedOnly(c, h)
	card := term.Card{Title: "host " + string(name)}
	for _, fact := range h.Facts(c.Clock())[1:] {
		card.Fields = append(card.Fields, term.Field{Label: fact[0], Lines: cli.NonEmpty(fact[1])})
	}
	return content{string(name), "host", struct {
		hosts.Host
		Card     term.Card
		Oversees bool
	}{h, card, c.Oversees()}}, nil
}
