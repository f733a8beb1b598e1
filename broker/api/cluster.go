package api

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// PeerStatus answers GET /v1/peer/status with a broker's own status. The broker does not consult other brokers, so the
// status may be out of date.
type PeerStatus struct {
	Name       statement.BrokerName            `json:"name"`
	Disk       statement.Disk                  `json:"disk"`
	Events     uint64                          `json:"events"`                // how many events the broker has applied
	Rules      int                             `json:"rules"`                 // the newest rules version that the broker supports
	Version    string                          `json:"version"`               // the version of pim-brokerd
	DiskLow    bool                            `json:"low"`                   // the broker's disk is almost full
	Now        statement.Time                  `json:"now"`                   // the time by the broker's clock
	RefusedBy  map[statement.BrokerName]string `json:"told,omitempty"`        // why other brokers refuse to answer this broker
	DaysOfRoom *uint16                         `json:"days_of_room,omitzero"` // days until the disk is full; nil if not known yet

	First      uint64 `json:"first,omitzero"`       // the index of the first event that the broker still holds
	NotDropped string `json:"not_dropped,omitzero"` // why the broker has not dropped the archived events

	// The keys that the broker is running with.
	Identity statement.Key    `json:"identity,omitzero"`
	CA       statement.Key    `json:"ca,omitzero"`
	Log      statement.Key    `json:"log,omitzero"`
	Seal     policy.Recipient `json:"seal,omitzero"`

	Policies []statement.Proof `json:"policies,omitempty"` // the revisions after the requested one, in order
}

// Membership is a broker's place in the cluster, in the words of pim-ssh cluster status.
type Membership string

// All kinds of membership.
const (
	MembershipVoter      Membership = "voter"
	MembershipWatching   Membership = "watching"    // a member that never gets a vote
	MembershipCatchingUp Membership = "catching up" // gets a vote once it has the whole audit log
	MembershipListed     Membership = "listed"      // in the policy, but not added by an operator
	MembershipRemoved    Membership = "removed"     // the broker can rejoin only with a new disk
	MembershipLeaving    Membership = "leaving"     // no longer a member; the leader is about to remove it from Raft
)

// Cluster answers GET /v1/cluster.
type Cluster struct {
	Leader     statement.BrokerName `json:"leader,omitzero"` // empty if the answering broker knows no leader
	AnsweredBy statement.BrokerName `json:"asked,omitzero"`  // the broker that answers
	Rules      int                  `json:"rules"`           // the rules version in force
	Epoch      uint64               `json:"epoch"`           // 0 if the cluster was never restored
	Events     uint64               `json:"events"`          // the size of the audit log
	Brokers    []BrokerView         `json:"brokers"`

	// Forked is the number of a policy revision that was signed in two different versions. It is set for as long as
	// that fork stops the brokers from granting access.
	Forked uint64 `json:"forked,omitzero"`
	// RestoredAt is when an operator signed the latest restore from a backup.
	RestoredAt statement.Time `json:"restored_at,omitzero"`
}

// BrokerView is one broker as the answering broker sees it. The fields after Reachable are self-reported and
// unverified.
type BrokerView struct {
	Name       statement.BrokerName `json:"name"`
	Address    string               `json:"address"` // "" if the policy no longer lists the broker
	Membership Membership           `json:"standing"`
	// Disk is the random ID of the broker's storage, as recorded when an operator added the broker to the cluster. The
	// cluster's initial brokers have no such record, so they report the ID themselves.
	Disk      statement.Disk `json:"disk,omitzero"`
	Founding  bool           `json:"founding"`
	Reachable bool           `json:"reachable"`
	// Why the broker does not answer, or which of its keys the policy lacks.
	Why        string  `json:"why,omitzero"`
	Behind     uint64  `json:"behind"` // how many events the broker is behind
	Rules      int     `json:"rules"`
	Version    string  `json:"version"`
	DiskLow    bool    `json:"low"`
	DaysOfRoom *uint16 `json:"days_of_room,omitzero"` // days until the disk is full; nil if unknown
	// How far this broker's clock is ahead of the answering broker's.
	ClockAhead statement.Seconds               `json:"clock_ahead"`
	RefusedBy  map[statement.BrokerName]string `json:"told,omitempty"`
	First      uint64                          `json:"first,omitzero"`       // the first event that the broker still holds
	NotDropped string                          `json:"not_dropped,omitzero"` // why archived events have not been dropped

	// Why notifications would not be delivered if this broker became the leader.
	DestinationProblems []string `json:"destination_problems,omitzero"`

	// The brokers that this one can connect to, including itself. Empty in a cluster of one.
	Reaches []statement.BrokerName `json:"reaches,omitzero"`
}

// IsMember reports whether the broker was added to the cluster, and has not left it yet.
func (b BrokerView) IsMember() bool {
	return b.Membership != MembershipListed && b.Membership != MembershipRemoved
}

// Voters returns the brokers that vote.
func (c Cluster) Voters() []BrokerView {
	return lists.Keep(c.Brokers, func(b BrokerView) bool { return b.Membership == MembershipVoter })
}

// BrokenLinks describes the connection failures between running, voting brokers, such as "b1 cannot reach b2 at
// ADDRESS". It returns "" if there are none.
func (c Cluster) BrokenLinks() string {
	var links []string
	for _, to := range c.Voters() {
		reaches := func(from BrokerView) bool { return slices.Contains(from.Reaches, to.Name) }
		isRunning := slices.ContainsFunc(c.Brokers, reaches)
		for _, from := range c.Voters() {
			isBroken := !reaches(from) || from.RefusedBy[to.Name] != ""
			if isRunning && isBroken && from.Reaches != nil {
				links = append(links, fmt.Sprintf("%s cannot reach %s at %s", from.Name, to.Name, to.Address))
			}
		}
	}
	return strings.Join(links, ", ")
}

// Cluster returns the status of all brokers, as one of them sees it, to operators, auditors and stewards.
func (c *Client) Cluster(ctx context.Context) (Cluster, error) {
	return c.Get[Cluster](ctx, "/v1/cluster")
}

// ClusterWithLinks is like Cluster, but also asks which brokers can connect to each other (BrokerView.Reaches). To find
// out, every broker dials every other, so the call takes several seconds if a link is broken.
func (c *Client) ClusterWithLinks(ctx context.Context) (Cluster, error) {
	return c.Get[Cluster](ctx, "/v1/cluster?links=true")
}

// CheckDestinations returns an error of the kind Invalid if a broker has DestinationProblems.
func (c *Client) CheckDestinations(ctx context.Context) error {
	shown, err := c.Cluster(ctx)
	var problems []string
	for _, b := range shown.Brokers {
		for _, problem := range b.DestinationProblems {
			problems = append(problems, string(b.Name)+": "+problem)
		}
	}
	if len(problems) == 0 {
		return err
	}
	return broker.Refusef(broker.Invalid, "give every broker the same destinations and credentials, then run: pim-ssh alerts notify test",
		"%s", strings.Join(problems, "; "))
}

// Status asks another broker for its status, and for any policy revisions newer than the given one. It returns an error
// if the broker that answers does not have the expected name.
func (p *Peers) Status(ctx context.Context, name statement.BrokerName, to policy.Broker, revision uint64) (PeerStatus,
	error) {
	var answer PeerStatus
	if err := p.get(ctx, to, "/v1/peer/status?after="+strconv.FormatUint(revision, 10), &answer); err != nil {
		return PeerStatus{}, err
	}
	if answer.Name != name {
		return PeerStatus{}, broker.Refusef(broker.Invalid, "check the brokers' addresses in the policy",
			"broker %.70q answered at the address of %s", answer.Name, name)
	}
	return answer, nil
}

// Reaches asks a broker which brokers it can connect to now.
func (p *Peers) Reaches(ctx context.Context, from policy.Broker) (names []statement.BrokerName, err error) {
	err = p.get(ctx, from, "/v1/peer/status?links=true", &names)
	return names, err
}
