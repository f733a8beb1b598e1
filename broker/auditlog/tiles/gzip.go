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

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// GzipSuffix is the file name suffix of a compressed bundle, which consists of one or more gzip members.
const GzipSuffix = ".gz"

// MaxBundle is the maximum size of a bundle in bytes. It is large because each event may hold a policy.
const MaxBundle = logtree.Width * statement.MaxProof

// Writers and readers are pooled, because creating a gzip writer takes longer than using it.
var (
	writers [gzip.BestCompression - gzip.DefaultCompression + 1]sync.Pool // one pool for each compression level
	readers sync.Pool
)

// Compress appends one gzip member that holds the leaves in bundle format. The level must be between
// gzip.DefaultCompression and gzip.BestCompression.
func Compress(to []byte, level int, leaves ...[]byte) []byte {
	out := bytes.NewBuffer(to)
	pool := &writers[level-gzip.DefaultCompression]
	w, isPooled := pool.Get().(*gzip.Writer)
	if isPooled {
		w.Reset(out)
	} else {
		w, _ = gzip.NewWriterLevel(out, level) // cannot fail, because an invalid level would have panicked when indexing writers
	}

	for _, leaf := range leaves { // writes to a bytes.Buffer cannot fail
		_, _ = w.Write(binary.BigEndian.AppendUint32(nil, uint32(len(leaf))))
		_, _ = w.Write(leaf)
	}
	_ = w.Close()
	pool.Put(w)
	return out.Bytes()
}

// Inflate decompresses one or more gzip members. It fails if the result is longer than limit bytes.
func Inflate(data []byte, limit int) ([]byte, error) {
	r, isPooled := readers.Get().(*gzip.Reader)
	if !isPooled {
		r = new(gzip.Reader)
	}
	defer readers.Put(r)
	if err := r.Reset(bytes.NewReader(data)); err != nil {
		return nil, fmt.Errorf("the compressed data is damaged: %w", err)
	}

	// The last gzip member ends with its uncompressed length. That number is untrusted, so it is only a hint for the
	// buffer size. The data's own length is a better hint for an unfinished bundle, which has many uncompressed members.
	size := int64(len(data))
	hint := min(max(int64(binary.LittleEndian.Uint32(data[size-4:])), size), int64(limit), 32*size)
	out := bytes.NewBuffer(make([]byte, 0, hint+bytes.MinRead))
	if _, err := out.ReadFrom(io.LimitReader(r, int64(limit)+1)); err != nil {
		return nil, fmt.Errorf("the compressed data is damaged: %w", err)
	}
	if out.Len() > limit {
		return nil, fmt.Errorf("the compressed data expands to more than %d bytes", limit)
	}
	return out.Bytes(), nil
}

// InflateLeaves decompresses gzip members and splits them into leaves. It fails unless it finds the given number.
func InflateLeaves(data []byte, leaves int) ([][]byte, error) {
	data, err := Inflate(data, MaxBundle)
	if err != nil {
		return nil, err
	}
	return readLeaves(data, uint64(leaves))
}

// readFile reads a tile or a bundle. If a bundle is missing, it tries the compressed file.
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
