package api

import (
	"context"
	"fmt"

	"pim-ssh/broker/alert"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Alerts is one page of alerts, the oldest first.
type Alerts struct {
	Alerts []alert.Alert `json:"alerts"`
	More   bool          `json:"more"`
}

// Alerts returns the open alerts, or all.
func (c *Client) Alerts(ctx context.Context, all bool) ([]alert.Alert, error) {
	fetched := 0
	return pagedList[alert.Alert, statement.AlertID]{
		fetch: func(after statement.AlertID) ([]alert.Alert, bool, error) {
			query := fmt.Sprintf("?all=%t", all)
			if after != (statement.AlertID{}) {
				query += "&after=" + after.String()
			}
			page, err := getAs[Alerts](ctx, c, "/v1/alerts"+query)
			fetched += len(page.Alerts)
			return page.Alerts, page.More && fetched <= alert.MaxAlerts, err // no broker keeps more
		},
		key: func(a alert.Alert) statement.AlertID { return a.ID }, compare: statement.AlertID.Compare,
	}.all()
}

// Eligibilities is who is eligible for one role.
type Eligibilities struct {
	People  []alert.Eligibility        `json:"people"`
	Answers map[uint64]statement.Proof `json:"answers"` // the reviewers' statements, by the index of their events

	SSOUsers []alert.Eligibility `json:"sso_users,omitzero" since:"9"` // who has used the role through an SSO group
}

// Eligibilities returns who is eligible for a role, with use and review.
func (c *Client) Eligibilities(ctx context.Context, role statement.RoleName) (Eligibilities, error) {
	return getAs[Eligibilities](ctx, c, "/v1/eligibility/"+string(role))
}

// Indexes names events of the record.
type Indexes struct {
	Indexes []uint64 `json:"indexes"`        // rising
	First   uint64   `json:"first,omitzero"` // earlier events are archived: only those are named that later ones need
}

// EventsOf returns the indexes of some events by or about a person, from an index on; none at the end.
func (c *Client) EventsOf(ctx context.Context, person statement.Person, from uint64) ([]uint64, error) {
	answer, err := getAs[Indexes](ctx, c, fmt.Sprintf("/v1/events-of/%s?from=%d", inPath(person), from))
	return answer.Indexes, err
}

// Deliveries says how far each address of broker.yaml is served, by its name.
type Deliveries map[string]Delivery

// Delivery is the cursor of one address. The leader moves it, and the other brokers copy it.
type Delivery struct {
	Since   statement.Time `json:"since"`                      // when the address was added: nothing older is sent
	Epoch   uint64         `json:"epoch"`                      // to which the cursor belongs
	Events  uint64         `json:"events"`                     // that are dealt with
	Alerts  int            `json:"alerts"`                     // after the last of these
	Reports int            `json:"reports,omitzero" since:"6"` // of the next event, if that is a batch
	Changes uint64         `json:"changes"`

	Sent     uint64         `json:"sent"`
	Waiting  statement.Time `json:"waiting,omitzero"` // the time of the oldest message that waits
	Error    string         `json:"error,omitzero"`   // of the last attempt
	Tested   uint64         `json:"tested,omitzero"`  // the index of the last test that was dealt with
	Failures uint64         `json:"failures"`
	Invalid  bool           `json:"invalid,omitzero"`   // broker.yaml has a mistake
	Lost     uint64         `json:"lost"`               // how many messages were given up
	GivenUp  []GivenUp      `json:"given_up,omitempty"` // the last of them

	Ahead    *Ahead         `json:"ahead,omitzero" since:"6"`
	Reminded statement.Time `json:"reminded,omitzero" since:"6"` // fallback approvers whose time came before this were told

	Checksum string `json:"checksum,omitzero" since:"8"` // of the destination's URL and filter, to compare brokers
}

// Ahead says what was sent beyond a cursor, which stays before the oldest message that waits. Brokers of 0.2.0 are not
// told, and send that again.
type Ahead struct {
	Critical Position            `json:"critical"`       // before the first critical alert that waits
	Read     Position            `json:"read"`           // other messages before it were sent, unless they are held
	Held     map[string]Position `json:"held,omitempty"` // before the first message that waits for a recipient

	Recipients string `json:"recipients"` // what the keys of Held stand for; if broker.yaml changes that, Ahead is void
}

// Position is a place among events and alerts.
type Position struct {
	Events  uint64 `json:"events"`
	Alerts  int    `json:"alerts"`
	Reports int    `json:"reports,omitzero"` // before it in the next event, if that is a batch
}

// GivenUp is a message that was never delivered.
type GivenUp struct {
	ID    string           `json:"id"`
	Index uint64           `json:"index"`
	At    statement.Time   `json:"at"`
	To    statement.Person `json:"to,omitzero"`
	Error string           `json:"error"`
}

// Deliveries returns the leader's cursors.
func (c *Client) Deliveries(ctx context.Context) (Deliveries, error) {
	return getAs[Deliveries](ctx, c, "/v1/deliveries")
}

// Deliveries asks another broker for its own cursors.
func (p *Peers) Deliveries(ctx context.Context, from policy.Broker) (Deliveries, error) {
	var answer Deliveries
	err := p.get(ctx, from, "/v1/peer/deliveries", &answer)
	return answer, err
}
