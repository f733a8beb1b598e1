package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Intervals between checks of the brokers' disk space.
const (
	fillingEvery      = 10 * time.Minute
	fillingRetryEvery = 2 * time.Second // while this broker is not the leader
)

// WarnOfFillingDisks writes a warning to the audit log for each broker whose disk will be full sooner than the
// threshold of the disk_filling alert. It acts only on the leader, and runs until ctx ends.
func (s *Server) WarnOfFillingDisks(ctx context.Context) {
	for pause := fillingRetryEvery; backoff.Sleep(ctx, pause); {
		pause = fillingRetryEvery
		if s.warnOfFillingDisks(ctx) {
			pause = fillingEvery
		}
	}
}

func (s *Server) warnOfFillingDisks(ctx context.Context) (leads bool) {
	var chain policy.Chain
	if s.readAsLeader(ctx, func(state *fsm.State) { chain = state.Chain() }) != nil || chain.Ref().Revision == 0 {
		return false
	}

	setting := chain.Current().Alert(policy.DiskFilling)
	if setting.Severity == policy.Off {
		return true
	}

	for name, answer := range s.askPeers(ctx, chain, s.ownStatus(), slices.Collect(maps.Keys(chain.Current().Brokers))) {
		if answer.err != nil || answer.DaysOfRoom == nil || int(*answer.DaysOfRoom)*int(statement.Day) >= setting.Threshold {
			continue
		}
		room := event.Room{Broker: name, Days: *answer.DaysOfRoom}
		if _, err := s.cluster.Propose(ctx, fsm.WarnOf(room, s.now())); err != nil {
			s.log.Warn("cannot record the warning that a broker's disk is filling up", "broker", name, "days_of_room", room.Days, "error", err)
		}
	}
	return true
}
