package expiry

import (
	"math"
	"os"
	"strconv"
	"strings"
)

// taskLimitFiles hold the limits on a machine's processes and threads. The last two exist only in containers.
var taskLimitFiles = []string{"/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max", "/sys/fs/cgroup/pids.max",
	"/sys/fs/cgroup/pids/pids.max"}

// maxTasks returns the limit on one grant's processes and threads. It is a third of the machine's limit, the same share
// that systemd gives each logged-in user.
//
// We compute the number ourselves because of a bug in TasksMaxScale: systemd 247 and 252 save only a tenth of the given
// share, and that value applies after the next daemon-reload.
func maxTasks() uint64 {
	limit := uint64(math.MaxUint64) // no limit
	for _, path := range taskLimitFiles {
		text, _ := os.ReadFile(path) // a missing file, like the word "max", sets no limit
		if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && n >= 3 {
			limit = min(limit, n/3)
		}
	}
	return limit
}
