package bounded

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestReadStopsAtTheLimit(t *testing.T) {
	if data, err := Read(strings.NewReader("abc"), 3); string(data) != "abc" || err != nil {
		t.Errorf("at the limit: %q, %v", data, err)
	}
	if _, err := Read(rand.Reader, 3); !errors.Is(err, ErrTooLarge) {
		t.Errorf("endless input: %v", err)
	}
	if _, err := ReadSigned("/dev/zero"); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an endless signed file: %v", err)
	}
}

func TestFileOverItsLimitIsRefusedWithoutBeingRead(t *testing.T) {
	const signed = `{"payload":"eyJ2`
	for name, c := range map[string]struct {
		read func(string) ([]byte, error)
		head string
		size int64
		want error
	}{
		"the largest file":           {ReadFile, "a", MaxFile, nil},
		"one byte more":              {ReadFile, signed, MaxFile + 1, ErrTooLarge},
		"a long history":             {ReadSigned, signed, 400 << 20, nil},
		"a history that is too long": {ReadSigned, signed, 3 << 30, ErrTooLarge},
	} {
		path := filepath.Join(t.TempDir(), "sparse")
		if err := errors.Join(os.WriteFile(path, []byte(c.head), 0o600), os.Truncate(path, c.size)); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		data, err := c.read(path)
		runtime.ReadMemStats(&after)
		isWhole := int64(len(data)) == c.size && bytes.HasPrefix(data, []byte(c.head))
		if !errors.Is(err, c.want) || isWhole != (err == nil) {
			t.Errorf("%s: %d bytes, %v", name, len(data), err)
		}
		if used := after.TotalAlloc - before.TotalAlloc; err != nil && used > 16*MaxFile {
			t.Errorf("%s: the refusal took %d bytes", name, used)
		}
	}
}
