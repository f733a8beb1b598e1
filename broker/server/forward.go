package server

import (
	"context"
	"errors"
	"net/http"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
)

// forward proxies an HTTP request to the leader. It returns false if this broker should handle the request itself. A
// request is never forwarded twice, because two brokers that each believe the other is the leader would send it back
// and forth.
//
// If another broker becomes the leader before the response arrives, forward sends it the same bytes. That is safe
// because duplicates are ignored.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, body []byte) (bool, error) {
	if s.peer == nil {
		return false, nil
	}
	for {
		leader, own, err := s.peer.Leader(r.Context())
		if err != nil || own {
			return false, err
		}
		if r.Header.Get(api.HeaderPassed) != "" {
			return false, broker.Refusef(broker.Unavailable, "try again in a moment", "cannot forward a request twice: %w",
				fsm.ErrNotLeader)
		}

		answer, err := s.forwardTo(r, leader, body)
		if errors.Is(err, errLeaderReplaced) {
			continue
		}
		if err != nil {
			return false, broker.Refusef(broker.Unavailable, "try again; it is safe to repeat, because duplicates are ignored",
				"the leader did not respond: %w", err)
		}

		if answer.Status() == http.StatusOK { // a refusal may be for a stranger
			w.Header().Set(api.HeaderLeader, leader.Address)
		}
		s.logFailure(r, answer.Write(w))
		return true, nil
	}
}

// errLeaderReplaced means that the leader changed while a forwarded request was waiting for its response.
var errLeaderReplaced = errors.New("another broker has become the leader")

// leaderCheckEvery is how often forwardTo checks whether the leader has changed.
const leaderCheckEvery = 50 * time.Millisecond

// forwardTo sends a request to the leader, and stops waiting if another broker becomes the leader.
func (s *Server) forwardTo(r *http.Request, leader policy.Broker, body []byte) (api.Forwarded, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	go s.cancelWhenReplaced(ctx, leader, cancel)
	answer, err := s.peers.Forward(ctx, leader, r, body)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return answer, err
}

// cancelWhenReplaced polls for a change of leader until ctx ends. As soon as another broker is the leader, it calls
// cancel with errLeaderReplaced.
func (s *Server) cancelWhenReplaced(ctx context.Context, leader policy.Broker, cancel context.CancelCauseFunc) {
	for backoff.Sleep(ctx, leaderCheckEvery) {
		if now, _, err := s.peer.Leader(ctx); err == nil && now.Identity != leader.Identity {
			cancel(errLeaderReplaced)
		}
	}
}
