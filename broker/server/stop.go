package server

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// lostStopTime is how long after a restore a steward may stop (cancel) a policy revision that the brokers never saw.
// Hosts submit the revisions that the backup lacked as soon as they reconnect.
const lostStopTime = statement.Day

// checkStop checks a "stop", with which one steward cancels a waiting policy revision. The stop must name the waiting
// revision, and stewards must have signed that revision. Otherwise one steward could cancel a recovery by custodians,
// or keep using up the next revision number.
//
// The state machine cannot check this, because it must accept earlier stops when a cluster is founded or restored.
func (s *Server) checkStop(ctx context.Context, command fsm.Command) error {
	if command.Kind != fsm.AdoptPolicy {
		return nil
	}
	stop, err := policy.Parse(command.Proof.Payload)
	if err != nil || stop.Stops == "" {
		return nil // the state machine refuses what does not parse
	}

	return s.readState(ctx, func(state *fsm.State) error {
		waiting, waits := state.Announced()
		justRestored := state.Epoch().Number > 0 && s.now() < state.Epoch().Begun.Add(lostStopTime)
		switch {
		case stop.Revision <= state.Chain().Ref().Revision: // a replay, or the revision is already in force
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
