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

// The header of a bbolt file, which stands in each of its first two pages.
const (
	pageHead    = 16 // id, flags, count, overflow
	headerSize  = 64
	headerMagic = 0xED0CDAED
	headerV     = 2
	flagHeader  = 0x04 // of a page
)

// header is what one of a database's two headers says.
type header struct {
	pageSize uint64
	pages    uint64 // how many the database uses
	write    uint64 // the number of the write that left it
}

// readHeader reads one of the two headers: which is 0 or 1. ErrDamaged says that it was altered.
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

// checkHeaders refuses a database that was cut short, and one that has an altered header. bbolt writes the two in turn
// and without a word uses the older one when the newer one is damaged: that would undo raft's last vote or acknowledged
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
	size := even.pageSize // of the machine that made the file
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

// openToRead opens a database that no other process writes to. One that does is waited for, but not long.
func openToRead(path string) (*bbolt.DB, error) {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: openTimeout}) // reads the headers alone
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

// guarded runs a function that uses a bbolt database. bbolt maps the file and believes every page: an altered one makes
// it panic or read beyond the file, which would end the broker without a hint. That becomes ErrDamaged. Of a thousand
// altered bytes seven did so; sums in what the pages hold show the others.
func guarded(use func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a page was altered (%v): %w", cause, ErrDamaged)
		}
	}()
	return use()
}
