package tiles

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/bounded"
	"pim-ssh/broker/statement"
)

// GzipSuffix ends the name of a bundle's file that holds its bytes compressed, in one gzip member or several.
const GzipSuffix = ".gz"

// MaxBundle bounds the bytes of a bundle: each event may hold a policy.
const MaxBundle = audit.Width * statement.MaxProof

// A gzip writer takes longer to make than to use.
var (
	writers [gzip.BestCompression - gzip.DefaultCompression + 1]sync.Pool // by level
	readers sync.Pool
)

// Compress appends one gzip member that holds leaves as a bundle does. The level is from gzip.DefaultCompression to
// gzip.BestCompression.
func Compress(to []byte, level int, leaves ...[]byte) []byte {
	out := bytes.NewBuffer(to)
	pool := &writers[level-gzip.DefaultCompression]
	w, isPooled := pool.Get().(*gzip.Writer)
	if isPooled {
		w.Reset(out)
	} else {
		w, _ = gzip.NewWriterLevel(out, level) // the level has a pool
	}
	for _, leaf := range leaves { // a bytes.Buffer takes every write
		_, _ = w.Write(binary.BigEndian.AppendUint32(nil, uint32(len(leaf))))
		_, _ = w.Write(leaf)
	}
	_ = w.Close()
	pool.Put(w)
	return out.Bytes()
}

// Inflate returns what gzip members hold, unless that is more than limit bytes.
func Inflate(data []byte, limit int) ([]byte, error) {
	r, isPooled := readers.Get().(*gzip.Reader)
	if !isPooled {
		r = new(gzip.Reader)
	}
	defer readers.Put(r)
	if err := r.Reset(bytes.NewReader(data)); err != nil {
		return nil, fmt.Errorf("the compressed data is damaged: %w", err)
	}
	// The last member ends with its length. That is only a hint: anybody can write any number there.
	hint := min(int64(binary.LittleEndian.Uint32(data[len(data)-4:])), int64(limit), 32*int64(len(data)))
	out := bytes.NewBuffer(make([]byte, 0, hint+bytes.MinRead))
	if _, err := out.ReadFrom(io.LimitReader(r, int64(limit)+1)); err != nil {
		return nil, fmt.Errorf("the compressed data is damaged: %w", err)
	}
	if out.Len() > limit {
		return nil, fmt.Errorf("the compressed data expands to more than %d bytes", limit)
	}
	return out.Bytes(), nil
}

// InflateLeaves returns the leaves in gzip members, which must be so many.
func InflateLeaves(data []byte, leaves int) ([][]byte, error) {
	data, err := Inflate(data, MaxBundle)
	if err != nil {
		return nil, err
	}
	return readLeaves(data, uint64(leaves))
}

// readFile reads a tile, or a bundle in either form.
func readFile(files fs.FS, name string) ([]byte, error) {
	data, err := readStored(files, name)
	if !errors.Is(err, fs.ErrNotExist) {
		return data, err
	}
	if isBundle, _ := CheckPath(name); !isBundle {
		return nil, err
	}
	if data, err = readStored(files, name+GzipSuffix); err != nil {
		return nil, err
	}
	if data, err = Inflate(data, MaxBundle); err != nil {
		return nil, fmt.Errorf("%s: %w", name+GzipSuffix, err)
	}
	return data, nil
}

func readStored(files fs.FS, name string) ([]byte, error) {
	file, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return bounded.Read(file, MaxBundle)
}
