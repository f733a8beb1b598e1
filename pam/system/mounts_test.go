package system

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Users choose the names of their FUSE mounts. Each is read as the kernel wrote it.
func FuzzParseMounts(f *testing.F) {
	f.Add("/mnt/a b\\040\n\t\u00a0c")
	f.Fuzz(func(t *testing.T, point string) {
		escaped := strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(point)
		got := parseMounts(fmt.Sprintf("36 35 98:0 / %s rw,nosuid,noexec,relatime - fuse x rw,nodev\n", escaped))
		if want := []Mount{{point, unix.MS_NOSUID | unix.MS_NOEXEC}}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
