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

	"pim-ssh/broker/lib/atomicfile"
)

// unfinishedFile is the temporary name of a file in EventsDir while it is being written.
const unfinishedFile = "unfinished"

// sealedFile is a file in EventsDir that events.db refers to. If it is missing or truncated, the disk is damaged.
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

// writeSealed atomically and durably creates a read-only file in EventsDir. It returns errNoSpace if that would leave
// less than floorBytes free, because the broker would then start refusing requests. The caller holds l.compacting.
func (l *EventLog) writeSealed(path string, parts ...[]byte) error {
	size := uint64(0)
	for _, part := range parts {
		size += uint64(len(part))
	}
	if freeBytes(l.dir) < size+floorBytes {
		return errNoSpace
	}

	unfinished := filepath.Join(l.dir, EventsDir, unfinishedFile)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = createFile(unfinished, 0o400, parts...)
	}
	if err == nil {
		err = l.step(StepRename, func() error { return os.Rename(unfinished, path) })
	}

	// Sync every parent directory, because an earlier process may have created one and crashed before syncing it.
	for dir := path; err == nil && dir != filepath.Clean(l.dir); {
		dir = filepath.Dir(dir)
		err = atomicfile.SyncDir(dir)
	}
	return errors.Join(orNoSpace(err), atomicfile.RemoveNoSync(unfinished))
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

// orNoSpace wraps err in errNoSpace if disk space or file descriptors ran out. Callers then retry later instead of
// stopping the broker.
//
// Use it only for a new file that nothing relies on yet, and that a retry writes from scratch. Only for such a file is
// even a failed sync harmless.
func orNoSpace(err error) error {
	for _, lack := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, lack) {
			return fmt.Errorf("%w: %w", errNoSpace, err)
		}
	}
	return err
}

// withCRC appends a CRC-32 to data. The CRC also covers place, the key under which the data is stored, so a value under
// the wrong key fails the check.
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
