package web

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

func whyCannotRequest(c *cli.Connection) string {
	if len(c.EligibleRoles()) > 0 {
		return ""
	}
	return "You are not eligible for any role. Ask a steward to add you to one in the policy."
}

// roleOffer is a role that the user may request.
type roleOffer struct {
	Name                     statement.RoleName
	Role                     policy.Role
	Risk                     lint.Risk
	What, Longest, Approvals string
}

func newRoleOffer(c *cli.Connection, name statement.RoleName) roleOffer {
	doc := c.Policy()
	role := doc.Roles[name]
	return roleOffer{Name: name, Role: role, Risk: lint.RiskOf(doc, name), What: requestview.WhatText(role),
		Longest: requestview.DurationWords(role.Longest), Approvals: requestview.ShortApprovals(doc, name, c.Person())}
}

func (o roleOffer) searchText() string {
	return string(o.Name) + " " + o.Role.Description + " " + o.What
}

// maxTicks is how many host checkboxes the form shows. The user finds other hosts by searching.
const maxTicks = 24

// requestFormPage is the data for the form in which the user requests a particular role.
type requestFormPage struct {
	roleOffer
	Terms     termsForm
	Facts     []term.Field
	Approvers []string

	Hosts, Matches int // how many hosts the user may request, and how many of those match the search
	Ticks          []tick
	Typed          url.Values
	Labels         string // labels that the user entered instead of host names
}

type tick struct {
	Host     string
	IsTicked bool
}

// HasSearch reports whether the form needs a search box, because there are too many hosts to show a checkbox for each.
func (p requestFormPage) HasSearch() bool { return p.Hosts > maxTicks }

func (s *server) readRequestForm(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	name := statement.RoleName(query.Get("role"))
	if name == "" {
		s.fleet.peek() // start loading the hosts for the next page
		var offers []roleOffer
		for _, name := range inOrderOfUse(c, c.EligibleRoles()) {
			offers = append(offers, newRoleOffer(c, name))
		}
		return content{"Request a role", "offers", layout.NewList("ask", query, offers, roleOffer.searchText)}, nil
	}

	if err := requestflow.CheckEligible(c, name); err != nil {
		return content{}, err
	}
	if c.Policy().Roles[name].CommandsOnly {
		return content{}, broker.Refuse(broker.Denied, "command-required", name)
	}
	enrolled, err := c.Hosts(ctx)
	if err != nil {
		return content{}, err
	}
	requestflow.WarnOfEligibilityEnd(c, name)

	p := requestFormPage{roleOffer: newRoleOffer(c, name), Typed: query, Approvers: requestview.RequiredApproversText(c.Policy(), name, c.Person(), c.Clock())}
	p.Terms = newTermsForm(p.Role, query)
	p.Facts = givesFields(p.Role)
	p.offerHosts(requestflow.EligibleHosts(c, name, enrolled), enrolled)
	return content{"Request " + string(name), "ask", p}, nil
}

// offerHosts adds a checkbox for each host that is already selected, and for the first maxTicks search results.
func (p *requestFormPage) offerHosts(eligible []statement.HostName, enrolled map[statement.HostName]client.Host) {
	chosen := map[string]bool{}
	search := strings.ToLower(strings.TrimSpace(p.Typed.Get("q")))
	for _, word := range hostWords(p.Typed) {
		chosen[word] = true
	}

	p.Hosts = len(eligible)
	for _, host := range eligible {
		name := string(host)
		matches := strings.Contains(name, search) || strings.Contains(strings.ToLower(cli.Labels(enrolled[host].Token.Labels)), search)
		if matches {
			p.Matches++
		}
		if chosen[name] || (matches && p.Matches <= maxTicks) {
			p.Ticks = append(p.Ticks, tick{name, chosen[name] || (p.Hosts == 1 && !p.Role.ByLabel && !p.Typed.Has("hosts"))})
		}
		delete(chosen, name)
	}
	p.Labels = strings.Join(lists.SortedKeys(chosen), ",")
}

func (s *server) requestRole(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	subject := strings.TrimSpace(fields.Get("role"))
	if hosts := hostWords(fields); len(hosts) > 0 {
		subject += "@" + strings.Join(hosts, ",")
	} else if c.Policy().Roles[statement.RoleName(subject)].Admin == "" {
		return link{}, cli.Usage("", "choose the hosts on which you need the role")
	}
	at := fields.Get("at")
	if at != "" {
		// The "at" field has no time zone. The script common.js converts it from the browser's local time, and sends
		// the result in the "instant" field. Without JavaScript, "at" is taken to be in UTC.
		at = cmp.Or(fields.Get("instant"), at+":00Z")
	}
	return s.submit(ctx, c, requestflow.RequestForm{Subject: subject, At: at}, fields, consent)
}

func (s *server) extend(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	r, err := findShown(ctx, c, fields)
	if err != nil {
		return link{}, err
	}
	return s.submit(ctx, c, requestflow.RequestForm{Extends: string(r.GrantID())}, fields, consent)
}

// submit submits a new request or an extension. The caller says in w what is being requested, and submit adds the
// duration, reason, ticket and TOTP code from the form.
func (s *server) submit(ctx context.Context, c *cli.Connection, w requestflow.RequestForm, fields url.Values, consent cli.Consent) (link, error) {
	if err := statement.CheckText(fields.Get("ticket"), statement.MaxTicket); err != nil {
		return link{}, cli.Usage("", "invalid ticket: %v", err)
	}

	typed := func(name string) string { return strings.TrimSpace(fields.Get(name)) }
	w.Duration = typed("for")
	w.Reason = typed("why")
	w.Ticket = typed("ticket")
	w.Code = typed("totp")
	r, err := requestflow.SubmitForm(ctx, c, w, consent)
	if err != nil {
		return link{}, err
	}

	select {
	case s.asked <- struct{}{}:
	default:
	}
	if r.Grant == nil {
		err = stillPending("Submitted for approval")
	}
	return link{"View the request", "request?id=" + string(r.ID())}, err
}
