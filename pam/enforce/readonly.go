package enforce

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// makeMountsReadOnly makes every mount of this mount namespace private and read-only.
func makeMountsReadOnly() error {
	readOnly := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY, Propagation: unix.MS_PRIVATE}
	if unix.MountSetattr(unix.AT_FDCWD, "/", unix.AT_RECURSIVE, &readOnly) == nil {
		return nil
	}

	// Linux before 5.12 lacks mount_setattr, and a container's system call filter may refuse it with any error.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("cannot make mounts private: %w", err)
	}

	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	for _, m := range parseMounts(string(table)) {
		err := unix.Mount("", m.point, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|m.flags, "")
		if err != nil && !slices.ContainsFunc(unreachable, func(e error) bool { return errors.Is(err, e) }) {
			return fmt.Errorf("cannot make %s read-only: %w", m.point, err)
		}
	}
	return nil
}

// unreachable lists the errors for a mount that we cannot reach by any path, because another mount covers it, it is
// another user's FUSE mount, or its server is gone.
var unreachable = []error{unix.ENOENT, unix.ENOTDIR, unix.EINVAL, unix.EACCES, unix.ESTALE, unix.ENOTCONN}

type mount struct {
	point string
	flags uintptr // the flags that a remount clears unless they are passed again
}

var mountFlags = map[string]uintptr{"nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC,
	"nosymfollow": unix.MS_NOSYMFOLLOW}

// parseMounts reads /proc/PID/mountinfo.
func parseMounts(table string) []mount {
	var mounts []mount
	for line := range strings.Lines(table) {
		fields := strings.Split(line, " ")
		if len(fields) < 6 {
			continue
		}
		m := mount{point: unescapeMountPoint.Replace(fields[4])}
		for option := range strings.SplitSeq(fields[5], ",") {
			m.flags |= mountFlags[option]
		}
		mounts = append(mounts, m)
	}
	return mounts
}

var unescapeMountPoint = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
