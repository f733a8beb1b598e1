package web

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requests"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/ssh"
	"pim-ssh/cmd/pim-ssh/term"
)

func eligibleRoles(c *cli.Connection) []statement.RoleName {
	doc := c.Policy()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(doc.Roles)), func(name statement.RoleName) bool {
		return !doc.Eligible(c.Person(), name)
	})
}

func notAsker(c *cli.Connection) string {
	if len(eligibleRoles(c)) > 0 {
		return ""
	}
	return "You are not eligible for any role. Ask a steward to add you to one in the policy."
}

// roleOffer is a role that the person may ask for.
type roleOffer struct {
	Name                      statement.RoleName
	Role                      policy.Role
	Reached                   []statement.HostName
	Hosts, Longest, Approvals string
	Gives                     []string
}

func newRoleOffer(c *cli.Connection, name statement.RoleName, enrolled map[statement.HostName]client.Host) roleOffer {
	role := c.Policy().Roles[name]
	offer := roleOffer{Name: name, Role: role, Reached: requestview.Reached(role, enrolled), Hosts: "none enrolled",
		Longest: cli.Duration(role.Longest), Approvals: requestview.ShortApprovals(c.Policy(), name, c.Person()),
		Gives: cli.RoleGives(role)}
	if len(offer.Reached) > 0 {
		offer.Hosts = summary.Some(offer.Reached, ", ")
	} else if role.Admin != "" {
		offer.Hosts = "none: it is an admin role"
	}
	return offer
}

// maxTicked is for how many hosts the form has a box each. More are typed.
const maxTicked = 24

// askPage is the form for one role.
type askPage struct {
	roleOffer
	Card    term.Card
	Ticks   map[statement.HostName]bool // nil: hosts are typed
	Default string
	Code    codeField
	Typed   url.Values
}

func readAsk(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	enrolled, err := c.Hosts(ctx)
	if err != nil {
		return content{}, err
	}
	name := statement.RoleName(query.Get("role"))
	if name == "" {
		var offers []roleOffer
		for _, name := range eligibleRoles(c) {
			offers = append(offers, newRoleOffer(c, name, enrolled))
		}
		return content{"Request a role", "roles", offers}, nil
	}
	if err := requests.CheckEligible(c, name); err != nil {
		return content{}, err
	}
	requests.WarnOfEligibilityEnd(c, name)
	p := askPage{roleOffer: newRoleOffer(c, name, enrolled), Typed: query}
	p.Default, p.Code = cli.Duration(p.Role.Default), newCodeField(p.Role, p.Role.Factors.Ask)
	p.Card = term.Card{Title: "role " + string(name), Fields: []term.Field{
		{Label: "gives", Lines: p.Gives},
		{Label: "hosts", Lines: []string{p.Hosts}},
		{Label: "approvals", Lines: []string{p.Approvals}},
		{Label: "recorded", Lines: cli.NonEmpty(policyfile.Recorded(p.Role.Record))},
	}}
	if !p.Role.ByLabel && len(p.Reached) <= maxTicked {
		p.Ticks = map[statement.HostName]bool{}
		for _, host := range p.Reached {
			p.Ticks[host] = len(p.Reached) == 1 || slices.Contains(query["hosts"], string(host))
		}
	}
	return content{"Request " + string(name), "ask", p}, nil
}

func (s *server) ask(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	typed := func(name string) string { return strings.TrimSpace(fields.Get(name)) }
	subject := typed("role")
	if hosts := hostWords(fields); len(hosts) > 0 {
		subject += "@" + strings.Join(hosts, ",")
	} else if c.Policy().Roles[statement.RoleName(subject)].Admin == "" {
		return link{}, cli.Usage("", "specify the hosts on which you need the role")
	}
	if err := statement.CheckText(fields.Get("ticket"), statement.MaxTicket); err != nil {
		return link{}, cli.Usage("", "invalid ticket: %v", err)
	}
	r, err := requests.Ask(ctx, c, requests.Wish{Subject: subject,
		Duration: typed("for"), Reason: typed("why"), Ticket: typed("ticket"), At: typed("at"), Code: typed("totp")}, consent)
	if err != nil {
		return link{}, err
	}
	select {
	case s.asked <- struct{}{}:
	default:
	}
	return link{"View the request", "request?id=" + string(r.ID())}, nil
}

// collectEvery is how often brokers are asked while a request of the person's waits.
const collectEvery = 2 * time.Second

// collect puts the certificates of the person's requests where ssh finds them, whether a page is open or not.
func (s *server) collect(ctx context.Context) {
	for {
		var again <-chan time.Time
		if s.collectOnce(ctx) {
			again = time.After(collectEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.asked:
		case <-again:
		}
	}
}

// collectOnce reports whether there may be more to collect.
func (s *server) collectOnce(ctx context.Context) (waits bool) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	said, err := s.reader.use(ctx, func(c *cli.Connection) error {
		own, err := requests.Own(ctx, c)
		for _, r := range own {
			waits = collectCertificate(ctx, c, r) || waits
		}
		ssh.UpdateHostList(c.Env)
		return err
	})
	if !waits && err == nil { // else the same lines would come again
		for _, line := range said {
			s.env.Term.Warn("%s", line)
		}
	}
	return waits || err != nil
}

// collectCertificate is requests.CollectIfReady where that signs nothing. It reports whether a certificate is still to come.
func collectCertificate(ctx context.Context, c *cli.Connection, r client.Request) (waits bool) {
	private, _ := c.Grants.SavedKey(r.Dossier.Stem())
	if private == nil || !requestview.IsOpen(r, c.Clock()) {
		requests.CollectIfReady(ctx, c, r) // it removes what has ended
		return false
	}
	if r.Grant == nil {
		return true
	}
	hasCertificate := func() bool {
		certificate, _ := c.Grants.Certificate(*r.Grant)
		return certificate != nil
	}
	if hasCertificate() {
		return false
	}
	key, _ := statement.KeyOfPublic(private.Public())
	if key.Type() != c.Policy().GrantKeyType().Algorithm() || !slices.Contains(r.Grant.Keys, key) {
		c.Term.Warn("the certificate requires a new key, which you must sign for; run: pim-ssh access cert %s", cli.ShortID(r.GrantID()))
		return false
	}
	requests.CollectIfReady(ctx, c, r)
	return !hasCertificate()
}
