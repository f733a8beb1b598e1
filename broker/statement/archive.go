package statement

import (
	"errors"
	"fmt"
)

// ArchiveStep is the number of events in a bundle of the audit log. An archive always ends on a bundle boundary.
const ArchiveStep = 256

// Archive is an operator's statement that the oldest events of the audit log have been archived and read back, so that
// brokers may drop them. It requires rules version 6.
type Archive struct {
	Head      `json:",embed"`
	Size      uint64 `json:"size"`      // how many events; a multiple of ArchiveStep
	Root      Hash   `json:"root"`      // Merkle tree root of the archived events
	Until     Time   `json:"until"`     // time of the last archived event
	Carryover Hash   `json:"carryover"` // hash of the archive snapshot, which holds the state after the archived events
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
