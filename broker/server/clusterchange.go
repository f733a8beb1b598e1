package server

import (
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// checkClusterChange checks that raising the rules version or removing a broker would not stop the cluster. It does so
// by contacting the other brokers. The state machine cannot make this check, because it does not know which versions
// each broker's build supports. Only the leader calls checkClusterChange.
func (s *Server) checkClusterChange(ctx context.Context, command fsm.Command) error {
	var e event.Event
	var chain policy.Chain
	err := s.readAsLeader(ctx, func(state *fsm.State) {
		chain = state.Chain()
		command := command.WithRulesOf(state)
		command.At = s.now()
		if decided, refused := fsm.Decide(state, command); refused == nil && len(decided.Events) > 0 {
			e = decided.Events[0]
		}
	})
	if err != nil || e == nil {
		return err
	}

	seats := s.member.Seats()
	switch event := e.(type) {
	case *event.RulesRaised:
		return s.checkRulesKnown(ctx, chain, seats, event.Rules)
	case *event.BrokerRemoved:
		return s.checkMajorityRemains(ctx, chain, seats, event)
	default:
		return nil
	}
}

// checkRulesKnown checks that every broker in the cluster responds and supports the given rules version. A broker would
// stop if the cluster moved to a version that its build does not support.
func (s *Server) checkRulesKnown(ctx context.Context, chain policy.Chain, seats []Seat, rules int) error {
	var names []statement.BrokerName
	for _, seat := range seats {
		names = append(names, seat.Name)
	}
	answers := s.askPeers(ctx, chain, s.member.Self(), names)

	slices.Sort(names)
	for _, name := range names {
		answer := answers[name]
		switch {
		case answer.err != nil:
			return broker.Refusef(broker.Conflict, "start that broker, or remove it: pim-ssh cluster remove "+string(name),
				"%s is not responding, so its support for rules version %d cannot be checked: %w", name, rules, answer.err)
		case answer.Rules < rules:
			return broker.Refusef(broker.Conflict, "upgrade pim-brokerd on "+string(name)+" first",
				"%s runs pim-brokerd %.40s, which does not support rules version %d", name, answer.Version, rules)
		}
	}
	return nil
}

// checkMajorityRemains refuses to remove a broker when no majority of the remaining voters answers.
func (s *Server) checkMajorityRemains(ctx context.Context, chain policy.Chain, seats []Seat,
	e *event.BrokerRemoved) error {
	var left, silent []statement.BrokerName
	for _, seat := range seats {
		if seat.Votes && (seat.Name != e.Broker || seat.Disk != e.Disk) {
			left = append(left, seat.Name)
		}
	}

	answers := s.askPeers(ctx, chain, s.member.Self(), left)
	for _, name := range left {
		if answers[name].err != nil {
			silent = append(silent, name)
		}
	}
	if len(left)-len(silent) > len(left)/2 {
		return nil
	}

	slices.Sort(silent)
	hint := "add another broker first: pim-ssh cluster add CODE"
	if len(silent) > 0 {
		hint = "start " + string(silent[0]) + " first, or remove that broker instead"
	}
	return broker.Refusef(broker.Conflict, hint,
		"removing %s would leave the cluster without a majority: only %d of the %d remaining voting brokers are responding",
		e.Broker, len(left)-len(silent), len(left))
}
