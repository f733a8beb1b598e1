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

// maxTasks returns how many processes and threads one grant may have: a third of the machine's, which is what systemd
// allows the logins of one user. systemd could compute that from TasksMaxScale, but 247 and 252 save a tenth of it,
// which would apply after the next daemon-reload.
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
