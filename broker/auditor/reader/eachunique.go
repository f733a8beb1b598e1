package reader

import (
	"fmt"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
)

// EachUnique is like Each, but its rows have the IDs of the SIEM export. A restore reuses the indexes of the events that
// it lost, so IDs end in @N after the Nth restore.
func (s *Selection) EachUnique(take func(event.Event, summary.Event) error) error {
	restores, err := s.allRestores()
	if err != nil {
		s.logs.config.Warn("ids may be those of events that a restore lost: %s", err)
	}
	var starts []uint64
	for _, restore := range restores {
		starts = append(starts, firstAfterBackup(restore))
	}

	return s.Each(func(e event.Event, row summary.Event) error {
		suffix := ""
		for i, start := range starts {
			if row.Index >= start {
				suffix = fmt.Sprintf("@%d", restores[i].Epoch)
			}
		}
		row.ID += suffix
		return take(e, row)
	})
}

// allRestores returns the restores, oldest first. The archive snapshot keeps those that were archived.
func (s *Selection) allRestores() (restores []*event.EpochBegun, _ error) {
	snapshot, _ := s.log.ArchiveSnapshot() // without one, the archive is read instead
	for _, kept := range snapshot.Kept() {
		e, _ := decode(kept.Leaf) // a broker could as well leave the event out of its index
		if begun, isRestore := e.(*event.EpochBegun); isRestore {
			restores = append(restores, begun)
		}
	}
	later, err := s.restoresFrom(snapshot.Size())
	return append(restores, later...), err
}
