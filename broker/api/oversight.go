package api

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Indexes lists events of the audit log by their index.
type Indexes struct {
	Indexes []uint64 `json:"indexes"` // in ascending order
	// The index of the first event that is not archived. Older events are listed only if later events depend on them.
	First uint64 `json:"first,omitzero"`
}

// Deliveries holds the delivery progress of each notification destination in broker.yaml, by name.
type Deliveries map[string]Delivery

// Delivery is one destination's cursor in the audit log. The leader advances it, and the other brokers copy it.
type Delivery struct {
	Since  statement.Time `json:"since"`  // when the destination was added; nothing older is sent
	Epoch  uint64         `json:"epoch"`  // the epoch that the cursor belongs to
	Events uint64         `json:"events"` // how many events have been handled
	// How many of the alerts that were raised since the last handled event have been handled too.
	Alerts int `json:"alerts"`
	// An event can be a batch of host reports. Reports is how many reports of the next event have already been handled.
	Reports int    `json:"reports,omitzero"`
	Changes uint64 `json:"changes"`

	Sent     uint64         `json:"sent"`
	Waiting  statement.Time `json:"waiting,omitzero"` // the time of the oldest unsent message
	Error    string         `json:"error,omitzero"`   // why the last attempt failed
	Tested   uint64         `json:"tested,omitzero"`  // the index of the last test notification that was handled
	Failures uint64         `json:"failures"`
	Invalid  bool           `json:"invalid,omitzero"`   // the destination is misconfigured in broker.yaml
	Lost     uint64         `json:"lost"`               // how many messages were dropped as undeliverable
	GivenUp  []GivenUp      `json:"given_up,omitempty"` // the most recent of the lost messages

	Ahead *Ahead `json:"ahead,omitzero"`
	// The time up to which reminders have been sent to fallback approvers, who are notified once a request has waited
	// long enough.
	Reminded statement.Time `json:"reminded,omitzero"`

	// A hash of the destination's URL and filter, which shows whether all brokers have the same settings for it.
	Checksum string `json:"checksum,omitzero"`
}

// Ahead records the notifications that were sent out of order. The cursor in Delivery cannot record those, because it
// stops at the oldest unsent notification.
type Ahead struct {
	Critical Position `json:"critical"` // the position just before the first unsent critical alert
	// All non-critical notifications up to this position were sent, except to the recipients in the Held map.
	Read Position `json:"read"`
	// For each recipient who is behind, the position just before their first unsent notification.
	Held map[string]Position `json:"held,omitempty"`

	// Recipients records the settings in broker.yaml that decide which recipient gets which notification. If those
	// settings change, this whole struct is ignored.
	Recipients string `json:"recipients"`
}

// Position is a point in the sequence of events and alerts.
type Position struct {
	Events  uint64 `json:"events"`
	Alerts  int    `json:"alerts"`
	Reports int    `json:"reports,omitzero"` // the offset within the next event, if it is a batch of reports
}

// GivenUp is a message that was never delivered.
type GivenUp struct {
	ID    string           `json:"id"`
	Index uint64           `json:"index"`
	At    statement.Time   `json:"at"`
	To    statement.Person `json:"to,omitzero"`
	Error string           `json:"error"`
}

// Deliveries returns the leader's delivery progress for each notification destination.
func (c *Client) Deliveries(ctx context.Context) (Deliveries, error) {
	return c.Get[Deliveries](ctx, "/v1/deliveries")
}

// Deliveries asks another broker for its own copy of the delivery progress.
func (p *Peers) Deliveries(ctx context.Context, from policy.Broker) (Deliveries, error) {
	var answer Deliveries
	err := p.get(ctx, from, "/v1/peer/deliveries", &answer)
	return answer, err
}
