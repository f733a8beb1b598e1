package fsm

import (
	"maps"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// WarnOf returns the command that records that a broker's disk is filling. It changes nothing a second time within a
// day, nor before rules 6.
func WarnOf(room event.Room, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: WarnOfDisk, Room: room}
}

func (t *transition) warnOfDisk(room event.Room) {
	last, warned := t.state.cluster.Filling[room.Broker]
	if t.rules >= 6 && listsBroker(t.chain.Current(), room.Broker) && !(warned && isWithinDay(last, t.now)) {
		t.addEvent(&event.DiskFilling{Room: room})
	}
}

func (s *State) noteFilling(e *event.DiskFilling) {
	all := map[statement.BrokerName]statement.Time{}
	maps.Copy(all, s.cluster.Filling)
	maps.DeleteFunc(all, func(_ statement.BrokerName, last statement.Time) bool { return !isWithinDay(last, e.At) })
	all[e.Broker] = e.At
	s.cluster.Filling = all
}

// isWithinDay is false for a time in the future, which a restore can leave.
func isWithinDay(last, now statement.Time) bool { return last <= now && now < last.Add(statement.Day) }
