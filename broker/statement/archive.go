package statement

import (
	"errors"
	"fmt"
)

// ArchiveStep is the number of events in a bundle of the record. An archive ends with a whole one.
const ArchiveStep = 256

// Archive is an operator's statement that the record's first events are in the archive and were read back from there,
// so that brokers may drop them. Brokers accept it under rules 6 and later.
type Archive struct {
	Head      `json:",embed"`
	Size      uint64 `json:"size"`      // how many events; a multiple of ArchiveStep
	Root      Hash   `json:"root"`      // of the tree over them
	Until     Time   `json:"until"`     // of the last of them
	Carryover Hash   `json:"carryover"` // of what brokers keep in their place: see package broker/audit/archive/carryover
}

func (Archive) kind() Kind { return KindArchive }

func (a Archive) check() error {
	switch {
	case a.Size == 0 || a.Size%ArchiveStep != 0:
		return fmt.Errorf("size %d: must be a multiple of %d", a.Size, ArchiveStep)
	case a.Root.IsZero() || a.Carryover.IsZero():
		return errors.New("root and carryover are required, to identify what was archived")
	}
	return firstError(a.Head.check(KindArchive, byPerson), checkBetween("until", a.Until, 1, maxTime))
}
