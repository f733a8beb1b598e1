package server

import (
	"context"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

var errNotPeer = broker.Refusef(broker.Denied, "", "only brokers listed in the policy may call this route")

// peerIndex tells another broker how many events there are. Only the leader answers, because two followers could
// otherwise forward the call to each other for ever.
func (s *Server) peerIndex(_ http.ResponseWriter, r *http.Request) (any, error) {
	key, shown := hostKey(r)
	if !shown {
		return nil, errNotPeer
	}
	var answer api.PeerIndex
	var isListed bool
	err := s.readAsLeader(r.Context(), func(state *fsm.State) {
		isListed = listsBroker(state.Chain().Current(), key)
		answer.Events = state.Index()
	})
	if err == nil && !isListed {
		return nil, errNotPeer
	}
	return answer, err
}

// peerSum sends another broker the running hash of the audit log up to an index. With that hash, the other broker can
// verify its copy of those events, wherever it got them from.
//
// peerSum answers even while there is no leader, because the caller may have to catch up before a leader can be
// elected. That is safe because the audit log contains only committed events.
func (s *Server) peerSum(_ http.ResponseWriter, r *http.Request) (any, error) {
	of, _, err := number(r, "of")
	if err != nil {
		return nil, err
	}
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}

	if of < s.cluster.First() {
		return nil, s.refuseArchived(broker.Expired)
	}
	if of > s.cluster.First() {
		last, _, err := s.cluster.Events(of-1, 1)
		if err != nil {
			return nil, err
		}
		if len(last) == 0 {
			return nil, broker.Refusef(broker.Missing, "", "event %d does not exist yet", of-1)
		}
	}

	sum, err := s.cluster.Sum(of)
	return api.PeerSum{Sum: sum}, err
}

// peerEvents sends another broker a batch of events from the local audit log. It does not need a leader.
func (s *Server) peerEvents(_ http.ResponseWriter, r *http.Request) (any, error) {
	from, _, err := number(r, "from")
	if err != nil {
		return nil, err
	}
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}
	if from < s.cluster.First() {
		return nil, s.refuseArchived(broker.Expired)
	}
	events, _, err := s.cluster.Events(from, batch)
	return api.PeerEvents{Events: firstPage(events, func(leaf []byte) int { return len(leaf) })}, err
}

// checkPeer refuses a caller unless its TLS key belongs to a broker in the newest policy that this broker knows.
func (s *Server) checkPeer(r *http.Request) error {
	if key, shown := hostKey(r); !shown || !listsBroker(s.member.Chain().Current(), key) {
		return errNotPeer
	}
	return nil
}

func (s *Server) readAsLeader(ctx context.Context, fn func(*fsm.State)) error {
	if s.peer == nil {
		return s.cluster.ReadLinearizable(ctx, fn)
	}
	return s.peer.ReadLinearizableAsLeader(ctx, fn)
}

// listsBroker reports whether a key is the identity of a broker in a policy.
func listsBroker(doc *policy.Document, key statement.Key) bool {
	for _, listed := range doc.Brokers {
		if listed.Identity == key {
			return true
		}
	}
	return false
}
