package storage

import (
	"errors"

	"pim-ssh/pam/storage/reserve"
)

// An end that is only in memory and in /run does not survive a reboot, and any user may be able to fill the disk. So the
// spool reserves some room, and writes ends into it when the disk is full.

// Sizes of the room that is held for ends.
const (
	reserveFile = "room-for-ends"
	reserveSize = 512 << 10
	// reserveStep is how much room one end takes from the reserve. It is more than the size of the file, because
	// whatever fills the disk takes some of it too.
	reserveStep = 16 << 10
	// MinReserve is the smallest reserve that is worth making.
	MinReserve = 64 << 10
)

// Reserve reserves room for ends, or as much as there is.
func (s *Spool) Reserve() {
	_ = s.write(func() error { s.reserve(); return nil }) // Retry makes up for it
}

// reserve is Reserve for a caller that holds writing.
func (s *Spool) reserve() {
	var err error
	for size := int64(reserveSize); size >= MinReserve; size /= 2 {
		if err = reserve.Placeholder(s.Path(reserveFile)).Grow(size); !IsFull(err) {
			break
		}
	}
	if err != nil && !IsFull(err) {
		s.log.Warn("cannot reserve disk space for saving revocations", "error", err)
	}
}

// ReservedBytes returns how much of that room is left.
func (s *Spool) ReservedBytes() int64 { return reserve.Placeholder(s.Path(reserveFile)).Size() }

// withReserve repeats a write that a full disk refuses, each time with some more of the reserved room. The caller holds
// writing.
func (s *Spool) withReserve(write func() error) error {
	err := write()
	for IsFull(err) && s.ReservedBytes() > 0 {
		s.needsReserve.Store(true)
		if cut := reserve.Placeholder(s.Path(reserveFile)).Shrink(reserveStep); cut != nil {
			return errors.Join(err, cut)
		}
		err = write()
	}
	return err
}
