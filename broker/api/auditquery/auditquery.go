// Package auditquery asks a broker the questions that it answers by reading the audit log: alerts, the use of
// eligibilities, a user's earlier grants and requests, and which events a search needs. All answers are unverified.
//
// These calls are separate from package api so that pim-uplink does not link the packages that interpret the audit log.
package auditquery

import (
	"context"
	"encoding/base64"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// AlertPage is one page of alerts, the oldest first.
type AlertPage struct {
	Alerts []alert.Alert `json:"alerts"`
	More   bool          `json:"more"`
}

// Alerts returns the open alerts, or every alert if all is true.
func Alerts(ctx context.Context, c *api.Client, all bool) ([]alert.Alert, error) {
	fetched := 0
	fetch := func(after statement.AlertID) ([]alert.Alert, bool, error) {
		query := fmt.Sprintf("?all=%t", all)
		if after != (statement.AlertID{}) {
			query += "&after=" + after.String()
		}
		page, err := c.Get[AlertPage](ctx, "/v1/alerts"+query)
		fetched += len(page.Alerts)
		return page.Alerts, page.More && fetched <= alert.MaxAlerts, err // no honest broker has more than MaxAlerts alerts
	}
	return api.AllPages(fetch, func(a alert.Alert) statement.AlertID { return a.ID }, statement.AlertID.Compare)
}

// EligibilityList lists the users who are eligible for one role.
type EligibilityList struct {
	People  []alert.Eligibility        `json:"people"`
	Answers map[uint64]statement.Proof `json:"answers"` // the reviewers' signed answers, by audit log index

	SSOUsers []alert.Eligibility `json:"sso_users,omitzero"` // who has used the role through an SSO group
}

// Eligibilities returns the users who are eligible for a role, with their use of it and their review status.
func Eligibilities(ctx context.Context, c *api.Client, role statement.RoleName) (EligibilityList, error) {
	return c.Get[EligibilityList](ctx, "/v1/eligibility/"+string(role))
}

// EventsFor asks a broker which audit log events must be read to answer a query. It returns one page of their indexes,
// starting at the given index. An empty page marks the end.
func EventsFor(ctx context.Context, c *api.Client, l summary.Lookup, from uint64) ([]uint64, error) {
	person := base64.RawURLEncoding.EncodeToString([]byte(l.Person)) // names can contain "+", and queries must not use escapes
	query := fmt.Sprintf("?person=%s&host=%s&role=%s&id=%s&since=%d&until=%d&first=%d&end=%d&keys=%t&hosts=%t&from=%d",
		person, l.Host, l.Role, l.ID, int64(l.Since), int64(l.Until), l.First, l.End, l.Keys, l.Hosts, from)
	answer, err := c.Get[api.Indexes](ctx, "/v1/events-for"+query)
	return answer.Indexes, err
}

// Earlier returns the most recent earlier grants that have the same user and role as the given request.
func Earlier(ctx context.Context, c *api.Client, id broker.RequestID) (summary.Earlier, error) {
	return c.Get[summary.Earlier](ctx, "/v1/earlier/"+string(id))
}

// PastRequests returns the caller's own latest requests.
func PastRequests(ctx context.Context, c *api.Client) (summary.PastRequests, error) {
	return c.Get[summary.PastRequests](ctx, "/v1/past-requests")
}
