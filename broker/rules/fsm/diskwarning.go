package fsm

import (
	"maps"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// WarnOf returns the command that logs that a broker's disk is filling up. It has no effect before rules version 6, or within a
// day of the last warning for that broker.
func WarnOf(room event.Room, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: WarnOfDisk, Room: room}
}

func (t *transition) warnOfDisk(room event.Room) {
	last, warned := t.state.cluster.Filling[room.Broker]
	if t.rules >= feature.DiskWarnings && listsBroker(t.chain.Current(), room.Broker) && !(warned && isWithinDay(last, t.now)) {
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

// isWithinDay reports whether last is less than a day before now. It is false if last is in the future, which can
// happen after a restore.
func isWithinDay(last, now statement.Time) bool { return last <= now && now < last.Add(statement.Day) }
