package storage

import (
	"os"
	"path/filepath"
	"testing"
)

func FuzzReadCopies(f *testing.F) {
	f.Add("reports+0000000000000001.json", []byte("w{}"))
	f.Add("..+identity", []byte("r"))
	f.Add("sequence", []byte(""))
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		dir := t.TempDir()
		if filepath.Base(name) != name || os.WriteFile(filepath.Join(dir, copyPrefix+name), data, 0o600) != nil {
			return
		}
		changes, err := readCopies(dir)
		if (err == nil) != (len(changes) == 1) {
			t.Errorf("%d changes: %v", len(changes), err)
		}
		for path := range changes {
			if !filepath.IsLocal(path) {
				t.Errorf("%q is outside the state directory", path)
			}
		}
	})
}
