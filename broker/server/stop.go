package server

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// lostStopTime is the period after a restore from backup in which a steward may cancel a policy revision that the
// restored brokers do not know. The backup may predate a revision that hosts have already received, and hosts submit
// such a revision as soon as they reconnect.
const lostStopTime = statement.Day

// checkStop validates a "stop": a policy revision with which a single steward cancels another revision that is waiting
// to take effect.
//
// The stop must name the revision that is waiting. Otherwise one steward could block all policy changes by taking every
// next revision number with a stop. Also, stewards must have signed the waiting revision. Otherwise one steward could
// cancel a recovery by the custodians.
//
// These checks cannot be in the state machine, because it must accept past stops when a cluster is created or restored.
func (s *Server) checkStop(ctx context.Context, proof statement.Proof) error {
	stop, err := policy.Parse(proof.Payload)
	if err != nil || stop.Stops == "" {
		return nil // not a stop, or a malformed policy, which the state machine will refuse
	}

	return s.readState(ctx, func(state *fsm.State) error {
		waiting, waits := state.Announced()
		justRestored := state.Epoch().Number > 0 && s.now() < state.Epoch().Begun.Add(lostStopTime)
		switch {
		// The stop's revision number is already used. Either the stop is a replay, or the revision that it cancels has
		// taken effect.
		case stop.Revision <= state.Chain().Ref().Revision:
			return nil
		case waits && len(waiting.Stewards) == 0:
			return broker.Refusef(broker.Denied, "have enough stewards sign another revision: pim-ssh policy renew",
				"custodians signed revision %d, so one steward cannot stop it", waiting.Revision)
		case waits && waiting.Proof.Hash().String() == stop.Stops, justRestored:
			return nil
		}
		return broker.Refusef(broker.Conflict, "pim-ssh policy log", "cannot stop %s, because that revision is not waiting", stop.Stops)
	})
}
