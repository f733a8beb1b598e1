package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"pim-ssh/broker/atomicfile"
)

// unfinishedFile is the one name in EventsDir under which a file is written before it gets its own.
const unfinishedFile = "unfinished"

// sealedFile is a file in EventsDir that events.db names, so that it must be there, whole.
type sealedFile struct{ *os.File }

func openSealed(path string) (sealedFile, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s is missing: %w", path, ErrDamaged)
	}
	return sealedFile{file}, err
}

func (f sealedFile) read(offset, length int64) ([]byte, error) {
	data := make([]byte, length)
	_, err := f.ReadAt(data, offset)
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s is truncated: %w", f.Name(), ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, ErrDamaged)
	}
	return data, nil
}

func (f sealedFile) altered() error { return fmt.Errorf("%s was altered: %w", f.Name(), ErrDamaged) }

// writeSealed makes a read-only file in EventsDir, whole or not at all. It is durable when it returns. It never takes
// the last free bytes, whose loss would have the broker refuse requests. The caller holds compacting.
func (l *EventLog) writeSealed(path string, parts ...[]byte) error {
	size := uint64(0)
	for _, part := range parts {
		size += uint64(len(part))
	}
	if freeBytes(l.dir) < size+floorBytes {
		return errNoRoom
	}
	unfinished := filepath.Join(l.dir, EventsDir, unfinishedFile)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = createFile(unfinished, 0o400, parts...)
	}
	if err == nil {
		err = l.step(StepRename, func() error { return os.Rename(unfinished, path) })
	}
	for dir := path; err == nil && dir != filepath.Clean(l.dir); { // a killed process may have made any of them
		dir = filepath.Dir(dir)
		err = atomicfile.SyncDir(dir)
	}
	return errors.Join(orNoRoom(err), atomicfile.RemoveNoSync(unfinished))
}

// createFile writes and syncs a new file. The caller syncs its directory.
func createFile(path string, mode fs.FileMode, parts ...[]byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	for _, part := range parts {
		if _, err := f.Write(part); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return errors.Join(f.Sync(), f.Close())
}

// orNoRoom marks an error that only says that blocks or file descriptors have run out. It is for files that nothing
// relies on yet, and that are written anew next time: there even a failed sync loses nothing.
func orNoRoom(err error) error {
	for _, lack := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, lack) {
			return fmt.Errorf("%w: %w", errNoRoom, err)
		}
	}
	return err
}

// withCRC appends a checksum of data and of the place where it is stored.
func withCRC(place, data []byte) []byte {
	return binary.BigEndian.AppendUint32(data, crcOf(place, data))
}

// withoutCRC undoes withCRC.
func withoutCRC(place, stored []byte) (data []byte, isIntact bool) {
	if len(stored) < crc32.Size {
		return nil, false
	}
	data = stored[:len(stored)-crc32.Size]
	return data, binary.BigEndian.Uint32(stored[len(data):]) == crcOf(place, data)
}

func crcOf(place, data []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(place), crc32.IEEETable, data)
}
