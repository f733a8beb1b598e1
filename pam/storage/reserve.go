package storage

import (
	"errors"

	"pim-ssh/pam/storage/reserve"
)

// A revocation that is only in memory and in /run does not survive a reboot, and any user may be able to fill the disk.
// So some space is reserved in the state directory, for saving the ends of grants when the disk is full.

// The file that reserves the space, and its sizes in bytes.
const (
	reserveFile = "room-for-ends"
	reserveSize = 512 << 10
	// reserveStep is how much reserved space is freed for one write. It is more than the write needs, because whatever
	// is filling the disk may grab some of it first.
	reserveStep = 16 << 10
	// MinReserve is the smallest reserve that is worth making.
	MinReserve = 64 << 10
)

// Reserve sets aside reserveSize bytes of disk space, so that revocations can still be saved when the disk fills up. If
// there is not enough free space, it reserves less.
func (s *AgentDir) Reserve() {
	_ = s.write(func() error { s.reserve(); return nil }) // on failure, Retry reserves the space later
}

// reserve is Reserve for a caller that holds s.writing.
func (s *AgentDir) reserve() {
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

// ReservedBytes returns how much reserved space is left.
func (s *AgentDir) ReservedBytes() int64 { return reserve.Placeholder(s.Path(reserveFile)).Size() }

// withReserve retries a write while the disk is full, freeing more of the reserved space each time. The caller holds
// s.writing.
func (s *AgentDir) withReserve(write func() error) error {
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
