package filecheck

import (
	"errors"
	"os"
	"testing"
)

func TestBrokenOrLoopingSymlinkCountsAsNeitherExistingNorMissing(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.WriteFile("file", nil, 0o600), os.Symlink("file", "link"), os.Symlink("nothing", "broken"),
		os.Symlink("loop", "loop"))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]struct{ exists, isMissing bool }{
		"file":       {exists: true},
		"link":       {exists: true},
		"nothing":    {isMissing: true},
		"broken":     {},
		"loop/below": {},
	} {
		if exists, isMissing := Exists(path), IsMissing(path); exists != want.exists || isMissing != want.isMissing {
			t.Errorf("%s: Exists is %t and IsMissing is %t, want %+v", path, exists, isMissing, want)
		}
	}
}
