package web

import (
	"context"
	"net/url"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// grantFilter is the options of pim-ssh audit grants, as they were typed.
type grantFilter struct {
	Since, Until, Person, Host, Role, Account string
	All                                       bool

	Asked summary.Question // the parsed filter, set by the open method
}

// Period describes the time range that the filter selects, in UTC.
func (f grantFilter) Period() string { return auditlog.DescribePeriod(f.Asked, time.UTC) }

func grantFilterOf(query url.Values) grantFilter {
	get := func(name string) string { return strings.TrimSpace(query.Get(name)) }
	f := grantFilter{get("since"), get("until"), get("person"), get("host"), get("role"), get("account"), get("all") != "", summary.Question{}}
	if !query.Has("since") {
		f.Since = defaultPeriod
	}
	return f
}

func (f grantFilter) query() url.Values {
	query := url.Values{"since": {f.Since}, "until": {f.Until}, "person": {f.Person}, "host": {f.Host}, "role": {f.Role},
		"account": {f.Account}}
	if f.All {
		query.Set("all", "on")
	}
	return query
}

// ReportCommand returns the command that writes the report on the filter's period and host.
func (f grantFilter) ReportCommand() string {
	command := "pim-ssh audit report --since " + f.Asked.Since.String()
	if f.Asked.Until != 0 {
		command += " --until " + f.Asked.Until.String()
	}
	if f.Asked.Host != "" {
		command += " --host " + string(f.Asked.Host)
	}
	return command
}

func (f *grantFilter) open(ctx context.Context, c *cli.Connection) (*reader.Selection, error) {
	s, err := auditlog.SelectionFlags{Since: f.Since, Until: f.Until, Person: f.Person, Host: f.Host, Role: f.Role}.Selection(c.Env)
	if err != nil {
		return nil, err
	}
	if _, err := statement.ParseAccount(f.Account); err != nil && f.Account != "" {
		return nil, cli.Usage("root", "account: %v", err)
	}
	f.Asked = s.Question
	s.Ungranted = f.All
	return s, auditlog.OpenWith(ctx, c, s)
}

// isMistyped reports whether err was caused by the user's input, in which case the form is shown again.
func isMistyped(err error) bool {
	return broker.KindOf(err) == broker.Invalid || broker.KindOf(err) == broker.Missing
}

// answer verifies and returns the matching grants and break-glass sessions, oldest first.
func (f grantFilter) answer(ctx context.Context, c *cli.Connection, s *reader.Selection) (reader.Answer, error) {
	return auditlog.ListGrants(ctx, c.Term, s, statement.Account(f.Account))
}

// preview returns the matching grants faster than the "answer" method, by skipping most verification. We know only that
// the brokers have signed the audit log events. The signatures of users and hosts are not checked.
func (f grantFilter) preview(c *cli.Connection, s *reader.Selection) (a reader.Answer, _ error) {
	all, err := s.Grants()
	if keep := auditlog.AccountFilter(c.Term, statement.Account(f.Account)); keep != nil && err == nil {
		all = keep(all)
	}
	for _, one := range all {
		a.Grants = append(a.Grants, reader.Grant{Access: one})
	}
	return a, err
}
