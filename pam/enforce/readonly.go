package enforce

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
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

	mounts, err := system.Mounts()
	if err != nil {
		return err
	}
	for _, m := range mounts {
		err := unix.Mount("", m.Point, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|m.Flags, "")
		if err != nil && !slices.ContainsFunc(unreachable, func(e error) bool { return errors.Is(err, e) }) {
			return fmt.Errorf("cannot make %s read-only: %w", m.Point, err)
		}
	}
	return nil
}

// unreachable lists the errors for a mount that we cannot reach by any path, because another mount covers it, it is
// another user's FUSE mount, or its server is gone.
var unreachable = []error{unix.ENOENT, unix.ENOTDIR, unix.EINVAL, unix.EACCES, unix.ESTALE, unix.ENOTCONN}
