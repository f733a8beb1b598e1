package tiles

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
)

func TestGzippedEventFilesAreReadFromTheFileSystem(t *testing.T) {
	leaves := [][]byte{[]byte("one"), []byte("two"), []byte("three")}
	data := Compress(Compress(nil, gzip.DefaultCompression, leaves[:2]...), gzip.NoCompression, leaves[2])
	files := fstest.MapFS{"tile/entries/000.p/3.gz": {Data: data}, "tile/0/000.gz": {Data: data},
		"tile/entries/001.gz": {Data: data[:len(data)-1]}}
	for _, width := range []uint64{3, 2} {
		got, err := FromFS(files)(BundlePath(0, width))
		if want := bundles(0, leaves[:width])[0].Data; err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d leaves: %q, %v", width, got, err)
		}
	}
	for _, name := range []string{"tile/0/000", "tile/entries/000.p/4"} {
		if _, err := FromFS(files)(name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range []string{"tile/entries/001", "tile/entries/001.p/1"} {
		if _, err := FromFS(files)(name); err == nil || !strings.Contains(err.Error(), "001.gz: the compressed data is damaged") {
			t.Errorf("%s, from a file that is cut short: %v", name, err)
		}
	}
}

func FuzzInflate(f *testing.F) {
	const limit = 1000
	f.Add(Compress(nil, gzip.BestSpeed, make([]byte, limit-lengthBytes)))
	f.Add(Compress(nil, gzip.BestSpeed, make([]byte, limit)))
	f.Add([]byte{0x1f})
	f.Fuzz(func(t *testing.T, data []byte) {
		if plain, _ := Inflate(data, limit); len(plain) > limit {
			t.Errorf("%d bytes", len(plain))
		}
		if leaves, err := InflateLeaves(Compress(nil, gzip.BestSpeed, data), 1); err != nil || !bytes.Equal(leaves[0], data) {
			t.Errorf("read back as %q, %v", leaves, err)
		}
	})
}

// A broker reads its unfinished bundle at every start, and 255 policy revisions can take 50 MB.
func TestDecompressingAPartlyFilledEventFileAllocatesItsMemoryOnce(t *testing.T) {
	var data []byte
	for range 40 {
		data = Compress(data, gzip.NoCompression, make([]byte, 200_000))
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	plain, err := Inflate(data, MaxBundle)
	runtime.ReadMemStats(&after)
	if got := int(after.TotalAlloc - before.TotalAlloc); err != nil || got > len(plain)*5/4 {
		t.Errorf("allocated %d bytes for a bundle of %d: %v", got, len(plain), err)
	}
}
