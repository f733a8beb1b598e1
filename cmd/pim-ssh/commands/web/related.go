package web

import (
	"context"
	"net/url"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// related is the requests, grants and alerts that concern one user, role or host.
type related struct {
	At              statement.Time
	Waiting, Grants few[requestview.Summary]
	Alerts          few[alertRow]
	Unconfirmed     []unconfirmedEnd
	Sees            string
	AuditLog        string // a link; "" unless the user is an auditor
}

// subject is a user, a role or a host.
type subject struct {
	field, name string // Links to filtered lists contain field=name, such as host=db1.
	concerns    func(requestview.Summary) bool
	isAbout     func(alertRow) bool
}

func (s *server) readRelated(ctx context.Context, c *cli.Connection, of subject) (related, error) {
	now, err := s.situation.get(ctx, c)
	for _, part := range []string{"revocations", "alerts"} {
		if why := now.Unchecked[part]; why != "" {
			c.Term.Warn("cannot check %s: %s", part, why)
		}
	}

	filter := url.Values{of.field: {of.name}}.Encode()
	r := related{At: now.At, Waiting: fewOf(lists.Keep(now.Waiting.Summaries, of.concerns), "inbox?"+filter),
		Grants: fewOf(lists.Keep(now.Grants.Summaries, of.concerns), "access?"+filter),
		Alerts: fewOf(lists.Keep(now.Alerts, of.isAbout), "alerts?q="+url.QueryEscape(of.name)), Sees: visibleGrants(c)}
	r.Unconfirmed = lists.Keep(now.Unconfirmed, func(end unconfirmedEnd) bool {
		ended := requestview.Summary{Who: end.Person, Role: end.Role}
		for _, host := range end.Unconfirmed {
			ended.Hosts = append(ended.Hosts, host.Host)
		}
		return of.concerns(ended)
	})

	if c.Policy().Auditor(c.Person()) {
		r.AuditLog = "record?" + filter
	}
	return r, err
}

// coversHost reports whether a request or grant is for a host, by its name or by its labels.
func coversHost(doc *policy.Document, s requestview.Summary, name statement.HostName, labels map[string]string) bool {
	return broker.Scope{Hosts: s.Hosts, Labels: s.Labels, Reach: doc.Roles[s.Role].Hosts}.Selects(name, labels)
}

// newSummaryList is like layout.NewSummaryList, but also filters by host if the URL has a "host" parameter. A host's
// page uses that parameter in its links to lists.
func newSummaryList(ctx context.Context, c *cli.Connection, path string, query url.Values,
	all []requestview.Summary) (layout.List[requestview.Summary], error) {
	name := statement.HostName(query.Get("host"))
	if name == "" {
		return layout.NewSummaryList(path, query, all), nil
	}
	enrolled, err := c.HostsNamed(ctx, name)
	return layout.NewSummaryList(path, query, all, onlyFor("host", "Host", name, func(s requestview.Summary) bool {
		return coversHost(c.Policy(), s, name, enrolled[name].Token.Labels)
	})), err
}

// onlyFor returns a list filter whose menu has just one option, the given value. Choosing it keeps the rows for which
// has() returns true.
func onlyFor[T any, V ~string](field, label string, value V, has func(T) bool) layout.Facet[T] {
	return layout.Facet[T]{Name: field, Label: label, Of: func(row T) string {
		if has(row) {
			return string(value)
		}
		return ""
	}}
}
