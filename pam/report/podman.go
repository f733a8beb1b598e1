package report

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/text"
)

// podman has no daemon, so the programs that monitor and connect a container come from the session that started it.
var (
	podmanHelper   = text.LazyRegexp(`^/usr/(bin/conmon|lib(exec)?/podman/(conmon|aardvark-dns|netavark))$`)
	rootlessHelper = text.LazyRegexp(`^/usr/(bin|libexec/\w+)/(catatonit|rootlessport|pas(ta|st)(\.avx2)?|slirp4netns|fuse-overlayfs)$`)
)

// isPodmanHelper reports whether a process only serves a container, which is not a change left behind. It goes by the
// program's file, because a process can choose its name and its cgroup's.
func (w *escapeWatcher) isPodmanHelper(pid int, uid uint32) bool {
	program, _ := os.Readlink(filepath.Join(w.proc, strconv.Itoa(pid), "exe")) // an unknown program is reported
	program = strings.TrimSuffix(program, " (deleted)")                        // after an upgrade of its package
	return podmanHelper().MatchString(program) || (uid != 0 && rootlessHelper().MatchString(program))
}
