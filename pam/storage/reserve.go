package storage

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// Nothing may start if its end cannot be stored: the next agent would not know of an end that is only in memory. So
// the spool reserves some room for ends. On a full disk ends are written into that room, and windows still open while
// enough of it is left, because somebody must be able to log in and free space.

// Sizes of the room that is held for ends.
const (
	reserveFile = "room-for-ends"
	reserveSize = 512 << 10
	// reserveStep is how much room one end takes from the reserve. It is more than the size of the file, because
	// whatever fills the disk takes some of it too.
	reserveStep = 16 << 10
	// MinReserve is the reserve that must be left for anything to start on a full disk.
	MinReserve = 64 << 10
)

// IsFull reports whether a write failed because the disk or a quota is full.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// IsDiskError reports whether an error comes from the file system.
func IsDiskError(err error) bool {
	var path *fs.PathError
	var link *os.LinkError
	return errors.As(err, &path) || errors.As(err, &link)
}

// Reserve reserves room for ends, or as much as there is.
func (s *Spool) Reserve() {
	s.reserving.Lock()
	defer s.reserving.Unlock()
	var err error
	for size := int64(reserveSize); size >= MinReserve; size /= 2 {
		if err = placeholder(s.Path(reserveFile)).grow(size); !IsFull(err) {
			break
		}
	}
	if err != nil && !IsFull(err) {
		s.log.Warn("cannot reserve disk space for saving revocations; new grants will not work if the disk fills up", "error", err)
	}
}

// ReservedBytes returns how much of that room is left.
func (s *Spool) ReservedBytes() int64 { return placeholder(s.Path(reserveFile)).size() }

// PutEnd writes something that takes access away, as PutJSON does. On a full disk it uses the reserved room.
func (s *Spool) PutEnd(v any, parts ...string) error {
	s.reserving.Lock()
	defer s.reserving.Unlock()
	err := s.PutJSON(v, parts...)
	for IsFull(err) && s.ReservedBytes() > 0 {
		if cut := placeholder(s.Path(reserveFile)).shrink(reserveStep); cut != nil {
			return errors.Join(err, cut)
		}
		err = s.PutJSON(v, parts...)
	}
	return err
}
