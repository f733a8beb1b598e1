package server

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// lostStopTime is how long after a restore a steward may cancel a policy revision that the brokers do not know. The
// backup may lack a revision that hosts already have, and hosts submit such revisions as soon as they reconnect.
const lostStopTime = statement.Day

// checkStop checks a "stop", with which a single steward cancels a policy revision that is still waiting to take
// effect. The stop must name the waiting revision, or one steward could block all changes by using up each next
// revision number. That revision must be signed by stewards, or one steward could cancel a recovery by the custodians.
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
