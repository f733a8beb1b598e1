package system

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Mount is a mounted file system.
type Mount struct {
	Point string
	Flags uintptr // the flags that a remount clears unless they are passed again
}

var mountFlags = map[string]uintptr{"nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC,
	"nosymfollow": unix.MS_NOSYMFOLLOW}

// Mounts lists the mounts that this process sees.
func Mounts() ([]Mount, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	return parseMounts(string(table)), err
}

func parseMounts(table string) []Mount {
	var mounts []Mount
	for line := range strings.Lines(table) {
		fields := strings.Split(line, " ")
		if len(fields) < 6 {
			continue
		}
		m := Mount{Point: unescapeMountPoint.Replace(fields[4])}
		for option := range strings.SplitSeq(fields[5], ",") {
			m.Flags |= mountFlags[option]
		}
		mounts = append(mounts, m)
	}
	return mounts
}

var unescapeMountPoint = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
