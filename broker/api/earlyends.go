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
	EndExpired     EndState = "expired"     // some host never confirmed, but the grant would have expired by now anyway
)

// MaxListedHosts limits the unconfirmed hosts that are named for each grant in a list of early ends.
const MaxListedHosts = 20

// EarlyEnd describes a grant that was revoked, returned or shortened. It says which of the grant's hosts have confirmed
// that the grant has ended there.
type EarlyEnd struct {
	Grant     broker.GrantID     `json:"grant"`
	Person    statement.Person   `json:"person"`
	Role      statement.RoleName `json:"role"`
	Phase     broker.Phase       `json:"phase"`
	State     EndState           `json:"state"`
	Until     statement.Time     `json:"until"` // when the grant expires on hosts that have not confirmed the early end
	Hosts     int                `json:"hosts"` // how many hosts may have had the grant
	Confirmed int                `json:"confirmed"`
	// The hosts that have not confirmed, sorted by name. When several grants are listed, each has at most
	// MaxListedHosts here.
	Unconfirmed []UnconfirmedHost `json:"unconfirmed"`
	EndedOn     []broker.EndedOn  `json:"ended_on,omitempty"` // set only when a single grant is requested
}

// UnconfirmedHost is a host that has not reported the end of a grant.
type UnconfirmedHost struct {
	Host     statement.HostName `json:"host"`
	Listing  string             `json:"listing"`            // an fsm.Listing: enrolled, dropped or removed
	LastSeen statement.Time     `json:"last_seen,omitzero"` // the host's last report or open watch stream
}

// UnconfirmedEnds returns the early ends in the state EndUnconfirmed among the grants that concern the caller.
func (c *Client) UnconfirmedEnds(ctx context.Context) ([]EarlyEnd, error) {
	answer, err := c.Get[EarlyEnds](ctx, "/v1/early-ends")
	return answer.Ends, err
}

// EarlyEnd returns the status of a grant's early end, or nil if the caller can see no such grant that ended early.
func (c *Client) EarlyEnd(ctx context.Context, id broker.GrantID) (*EarlyEnd, error) {
	var answer EarlyEnds
	if err := c.get(ctx, "/v1/early-ends?grant="+url.QueryEscape(string(id)), &answer); err != nil || len(answer.Ends) == 0 {
		return nil, err
	}
	return &answer.Ends[0], nil
}
