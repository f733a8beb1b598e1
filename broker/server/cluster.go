package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Member is this broker's local view of the cluster. Its methods do not contact other brokers.
type Member interface {
	// Self returns this broker's own status.
	Self() api.PeerStatus
	// Seats returns the members of the Raft cluster.
	Seats() []Seat
	// Chain returns the newest policy that this broker knows, which has the keys and addresses of the brokers.
	Chain() policy.Chain
}

// Seat is one of raft's members.
type Seat struct {
	Name statement.BrokerName
	// Disk is the random ID of the member's storage. It is empty if the broker was one of the cluster's first members
	// and its disk has never been replaced.
	Disk  statement.Disk
	Votes bool
}

// statusTimeout is how long a broker may take to answer a status request.
const statusTimeout = 1500 * time.Millisecond

// policiesAtOnce is the maximum number of policy revisions in one status response to another broker.
const policiesAtOnce = 16

// peerStatus sends this broker's status to a peer, with any policy revisions that the peer lacks. It must work while
// the cluster has no leader.
func (s *Server) peerStatus(_ http.ResponseWriter, r *http.Request) (any, error) {
	after, given, err := number(r, "after")
	if err != nil {
		return nil, err
	}
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	if r.URL.Query().Has("links") {
		return s.reaches(r.Context()), nil
	}

	status := s.ownStatus()
	if given {
		chain := s.member.Chain().Until(after + policiesAtOnce)
		for ; after < chain.Ref().Revision; after++ {
			status.Policies = append(status.Policies, chain.Proof(after+1))
		}
	}
	return status, nil
}

// ownStatus returns this broker's status, including its CA key.
func (s *Server) ownStatus() api.PeerStatus {
	status := s.member.Self()
	status.CA, _ = statement.KeyOf(s.ca.PublicKey()) // cannot fail: a broker refuses to start with an unsupported key type
	return status
}

// clusterState is a copy of the parts of the state that describe the cluster.
type clusterState struct {
	chain    policy.Chain
	rules    int
	epoch    fsm.Epoch
	events   uint64
	members  []fsm.Member
	removals []fsm.RemovedDisk
	forked   uint64
}

func clusterStateOf(state *fsm.State) clusterState {
	return clusterState{state.Chain(), state.Rules(), state.Epoch(), state.Index(), state.Members(),
		state.RemovedDisks(), state.Forked()}
}

// clusterStatus answers operators, auditors and stewards with the status of all brokers.
func (s *Server) clusterStatus(_ http.ResponseWriter, r *http.Request) (any, error) {
	var all clusterState
	err := s.readAsCaller(r, func(a personRead) error {
		if !a.seesAllHosts() {
			stranger := broker.Refusef(broker.Denied, "ask an operator or an auditor",
				"%s is not an operator or an auditor", a.person)
			return cmp.Or(broker.RequireAdmin(a.doc, a.person, stranger, statement.Operator, statement.Auditor), error(stranger))
		}
		all = clusterStateOf(a.state)
		return event.CheckLogTime(a.state.Now(), a.now)
	})
	if err != nil {
		return nil, err
	}

	self := s.ownStatus()
	answer := api.Cluster{AnsweredBy: self.Name, Leader: s.leader(r.Context(), self.Name, all.chain), Rules: all.rules,
		Epoch: all.epoch.Number, RestoredAt: all.epoch.Begun, Events: all.events, Forked: all.forked,
		Brokers: all.brokerViews(s.member.Seats())}
	s.askAll(r.Context(), all, self, answer.Brokers)
	if r.URL.Query().Has("links") {
		s.askForLinks(r.Context(), all.chain.Current(), answer)
	}
	s.compareDestinations(r.Context(), all.chain.Current(), answer)
	return answer, nil
}

// leader returns the name of the current leader, or "" if it is unknown.
func (s *Server) leader(ctx context.Context, self statement.BrokerName, chain policy.Chain) statement.BrokerName {
	if s.peer == nil {
		return self
	}
	leads, own, err := s.peer.Leader(ctx)
	if own {
		return self
	}
	for name, listed := range chain.Current().Brokers {
		if err == nil && listed.Identity == leads.Identity {
			return name
		}
	}
	return ""
}

// brokerViews lists the brokers that are in the policy or are still Raft members, sorted by name.
func (all clusterState) brokerViews(seats []Seat) []api.BrokerView {
	views := map[statement.BrokerName]api.BrokerView{}
	for _, seat := range seats {
		view := api.BrokerView{Name: seat.Name, Membership: api.MembershipLeaving, Disk: seat.Disk,
			Founding: seat.Disk == ""}
		if all.stays(seat) {
			view.Membership = api.MembershipVoter
		}
		views[seat.Name] = view
	}

	for name, listed := range all.chain.Current().Brokers {
		view, seated := views[name]
		view.Name = name
		view.Address = listed.Address
		switch {
		case seated:
		case all.isRemovedFounder(name):
			view.Membership = api.MembershipRemoved
		default:
			view.Membership = api.MembershipListed
		}
		views[name] = view
	}

	for _, m := range all.members {
		view := views[m.Name]
		view.Name = m.Name
		view.Disk = m.Disk
		view.Founding = false
		switch votes := slices.Contains(seats, Seat{m.Name, m.Disk, true}); {
		case votes:
			view.Membership = api.MembershipVoter
		case m.Watching:
			view.Membership = api.MembershipWatching
		default:
			view.Membership = api.MembershipCatchingUp
		}
		views[m.Name] = view
	}

	return slices.SortedFunc(maps.Values(views), func(a, b api.BrokerView) int { return cmp.Compare(a.Name, b.Name) })
}

// stays reports whether a Raft member is one of the cluster's initial brokers, is still listed in the policy, and has
// not been removed from the cluster.
func (all clusterState) stays(seat Seat) bool {
	_, listed := all.chain.Current().Brokers[seat.Name]
	return seat.Disk == "" && listed && !all.isRemovedFounder(seat.Name)
}

// isRemovedFounder reports whether a founding broker, which has no disk ID, was removed from the cluster.
func (all clusterState) isRemovedFounder(name statement.BrokerName) bool {
	return slices.ContainsFunc(all.removals, func(r fsm.RemovedDisk) bool { return r.Name == name && r.Disk == "" })
}

// askAll fetches each broker's status, and copies it into that broker's element of views.
func (s *Server) askAll(ctx context.Context, all clusterState, self api.PeerStatus, views []api.BrokerView) {
	ask := make([]statement.BrokerName, len(views))
	for i, view := range views {
		ask[i] = view.Name
	}
	answers := s.askPeers(ctx, all.chain, self, ask)

	for i := range views {
		view := &views[i]
		answer := answers[views[i].Name]
		if answer.err != nil {
			view.Why = answer.err.Error()
			continue
		}

		view.Reachable = true
		view.Rules = answer.Rules
		view.Version = answer.Version
		view.DiskLow = answer.DiskLow
		view.RefusedBy = answer.RefusedBy
		view.Why = unlistedKeys(all.chain.Current(), answer.PeerStatus)
		view.DaysOfRoom = answer.DaysOfRoom
		view.First = answer.First
		view.NotDropped = answer.NotDropped
		view.ClockAhead = answer.Now.Sub(self.Now)
		if all.events > answer.Events {
			view.Behind = all.events - answer.Events
		}
		if view.Disk == "" {
			view.Disk = answer.Disk
		}
	}
}

// unlistedKeys describes which of a broker's keys are missing from the policy, and how to fix that. It returns "" if
// none are.
func unlistedKeys(doc *policy.Document, status api.PeerStatus) string {
	listed := doc.Brokers[status.Name]
	var found []string
	if status.Identity != listed.Identity {
		found = append(found, "its identity key is not in the policy, so clients, hosts and other brokers refuse to "+
			"connect to it")
	}
	// The CA key need not be listed under this broker's name, because hosts accept the CA key of any broker in the
	// policy.
	if !slices.Contains(doc.CAKeys(), status.CA) {
		found = append(found, "its CA key is not in the policy, so it cannot issue certificates")
	}
	if status.Log != listed.Log {
		found = append(found, "its log key is not in the policy, so its audit log checkpoints fail verification")
	}
	if status.Seal != listed.Seal && status.Identity == listed.Identity {
		found = append(found, "its seal is not in the policy, so it cannot check TOTP codes")
	}

	if len(found) == 0 {
		return ""
	}
	return strings.Join(found, "; ") + "; if the policy already lists its new key, run systemctl restart pim-brokerd " +
		"on that broker; otherwise a steward must sign a policy with the lines that pim-brokerd init prints"
}

// peerAnswer is another broker's status, or the error from fetching it.
type peerAnswer struct {
	api.PeerStatus
	err error
}

// askPeers fetches the status of the named brokers in parallel. The self parameter supplies this broker's status.
func (s *Server) askPeers(ctx context.Context, chain policy.Chain, self api.PeerStatus,
	names []statement.BrokerName) map[statement.BrokerName]peerAnswer {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()

	var mu sync.Mutex
	var asked sync.WaitGroup
	answers := map[statement.BrokerName]peerAnswer{}
	for _, name := range names {
		asked.Go(func() {
			answer := s.askPeer(ctx, chain, self, name)
			mu.Lock()
			defer mu.Unlock()
			answers[name] = answer
		})
	}
	asked.Wait()
	return answers
}

func (s *Server) askPeer(ctx context.Context, chain policy.Chain, self api.PeerStatus,
	name statement.BrokerName) peerAnswer {
	to, listed := chain.Current().Brokers[name]
	switch {
	case name == self.Name:
		return peerAnswer{PeerStatus: self}
	case !listed:
		return peerAnswer{err: fmt.Errorf("broker %s is not in the policy", name)}
	case s.peers == nil:
		return peerAnswer{err: errors.New("this broker has no peers")}
	}
	status, err := s.peers.Status(ctx, name, to, chain.Ref().Revision)
	return peerAnswer{PeerStatus: status, err: err}
}
