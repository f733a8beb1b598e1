package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// The layout of a bbolt header (meta page). The first two pages of a file each hold one.
const (
	pageHead    = 16 // size of a page's id, flags, count and overflow fields
	headerSize  = 64
	headerMagic = 0xED0CDAED
	headerV     = 2
	flagHeader  = 0x04 // the page flag that marks a header
)

// header holds the fields that we use from a bbolt header.
type header struct {
	pageSize uint64
	pages    uint64 // number of pages in use
	write    uint64 // ID of the transaction that wrote this header
}

// readHeader reads header 0 or 1. It returns ErrDamaged if the header is corrupt.
func readHeader(file io.ReaderAt, which, pageSize uint64) (header, error) {
	var data [pageHead + headerSize]byte
	if _, err := file.ReadAt(data[:], int64(which*pageSize)); err != nil {
		return header{}, fmt.Errorf("header %d: %w: %w", which, ErrDamaged, err)
	}

	u32 := binary.NativeEndian.Uint32
	u64 := binary.NativeEndian.Uint64
	body := data[pageHead:]
	sum := fnv.New64a()
	sum.Write(body[:headerSize-8])
	if u64(data[:]) != which || binary.NativeEndian.Uint16(data[8:]) != flagHeader || u32(body) != headerMagic ||
		u32(body[4:]) != headerV || u64(body[56:]) != sum.Sum64() {
		return header{}, fmt.Errorf("header %d was altered: %w", which, ErrDamaged)
	}
	return header{pageSize: uint64(u32(body[8:])), pages: u64(body[40:]), write: u64(body[48:])}, nil
}

// checkHeaders refuses a database that is truncated or has a corrupt header. bbolt writes its two headers alternately,
// and silently falls back to the older one if the newer is damaged. That would undo raft's last vote or acknowledged
// entry.
func checkHeaders(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}

	even, err := readHeader(file, 0, 0)
	if err != nil {
		return err
	}
	size := even.pageSize // the page size of the machine that created the file
	odd, err := readHeader(file, 1, size)
	if err != nil {
		return err
	}

	newest := even
	if odd.write > even.write {
		newest = odd
	}
	switch {
	case even.write%2 != 0 || odd.write%2 != 1 || (even.write+1 != odd.write && odd.write+1 != even.write):
		return fmt.Errorf("the two headers have transaction ids %d and %d, which are not consecutive: %w", even.write, odd.write, ErrDamaged)
	case uint64(info.Size()) < newest.pages*size:
		return fmt.Errorf("the file is truncated to %d of %d bytes: %w", info.Size(), newest.pages*size, ErrDamaged)
	}
	return nil
}

// openToRead opens a database read-only and checks its headers. It waits up to openTimeout for a writer to release its
// lock.
func openToRead(path string) (*bbolt.DB, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: openTimeout}) // a read-only open reads only the headers
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%s is locked by another process: %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", path, ErrDamaged, err)
	}
	if err := checkHeaders(path); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), db.Close())
	}
	return db, nil
}

// guarded runs a function that uses a bbolt database, and turns a panic or memory fault into ErrDamaged. bbolt
// memory-maps the file and does not validate its pages, so corruption could otherwise crash the broker without
// explanation. When we altered single bytes, about 7 in 1000 caused such a crash. Our own checksums detect the other
// cases.
func guarded(use func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a page was altered (%v): %w", cause, ErrDamaged)
		}
	}()
	return use()
}
