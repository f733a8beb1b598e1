package api

import (
	"context"
	"net/url"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// EarlyEnds answers GET /v1/early-ends, newest first.
type EarlyEnds struct {
	Ends []EarlyEnd `json:"ends"`
}

// EndState says whether the hosts have confirmed the early end of a grant.
type EndState string

// The states of an early end.
const (
	EndUnconfirmed EndState = "unconfirmed" // sessions may still run on some host
	EndConfirmed   EndState = "confirmed"   // every host has reported that nothing runs under the grant
	EndExpired     EndState = "expired"     // some host never reported, but the window is over
)

// MaxListedHosts limits the unconfirmed hosts that are named for each grant in a list of early ends.
const MaxListedHosts = 20

// EarlyEnd is a grant that was revoked, returned or shortened, and which of its hosts have confirmed that.
type EarlyEnd struct {
	Grant       broker.GrantID     `json:"grant"`
	Person      statement.Person   `json:"person"`
	Role        statement.RoleName `json:"role"`
	Phase       broker.Phase       `json:"phase"`
	State       EndState           `json:"state"`
	Until       statement.Time     `json:"until"` // sessions may run until then on a host that has not confirmed
	Hosts       int                `json:"hosts"` // how many hosts may have had the grant
	Confirmed   int                `json:"confirmed"`
	Unconfirmed []UnconfirmedHost  `json:"unconfirmed"`        // sorted by name; in a list, at most MaxListedHosts
	EndedOn     []broker.EndedOn   `json:"ended_on,omitempty"` // set only when a single grant is requested
}

// UnconfirmedHost is a host that has not reported the end of a grant.
type UnconfirmedHost struct {
	Host     statement.HostName `json:"host"`
	Listing  string             `json:"listing"`            // an fsm.Listing: enrolled, dropped or removed
	LastSeen statement.Time     `json:"last_seen,omitzero"` // the host's last report or open watch stream
}

// UnconfirmedEnds returns the early ends in the state EndUnconfirmed among the grants that concern the caller. Brokers
// up to 0.3.0 refuse with broker.Missing.
func (c *Client) UnconfirmedEnds(ctx context.Context) ([]EarlyEnd, error) {
	answer, err := getAs[EarlyEnds](ctx, c, "/v1/early-ends")
	return answer.Ends, err
}

// EarlyEnd returns the status of a grant's early end, or nil if the caller can see no such grant that ended early.
// Brokers up to 0.3.0 refuse with broker.Missing.
func (c *Client) EarlyEnd(ctx context.Context, id broker.GrantID) (*EarlyEnd, error) {
	var answer EarlyEnds
	if err := c.get(ctx, "/v1/early-ends?grant="+url.QueryEscape(string(id)), &answer); err != nil || len(answer.Ends) == 0 {
		return nil, err
	}
	return &answer.Ends[0], nil
}
