package system

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpecialFilesAreNeverOpened(t *testing.T) {
	dir := t.TempDir()
	must(t, errors.Join(os.WriteFile(dir+"/file", nil, 0o600), unix.Mknod(dir+"/socket", unix.S_IFSOCK|0o600, 0)))
	for path, want := range map[string]error{dir + "/file": nil, os.DevNull: nil, dir: unix.EISDIR,
		dir + "/missing": unix.ENOENT, dir + "/socket": ErrNotRegular, "/dev/zero": ErrNotRegular} {
		f, _, err := OpenRegular(path)
		if err == nil {
			f.Close()
		}
		if !errors.Is(err, want) || IsSpecial(path) != (want == ErrNotRegular) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
	if _, err := ReadRegular(dir + "/socket"); !errors.Is(err, ErrNotRegular) {
		t.Errorf("reading a socket: %v", err)
	}
}
