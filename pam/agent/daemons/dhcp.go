package daemons

import (
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// dhcpClients are the programs that ifupdown starts to renew a lease. BusyBox's udhcpc is deliberately missing: the
// same executable is also a shell, so listing it would let a shell outlive its grant.
var dhcpClients = []string{"/usr/sbin/dhclient", "/usr/sbin/dhcpcd"}

// DHCPClient checks whether daemon is the system's DHCP client. If so, it returns the pids of all the client's
// processes, and otherwise nil. At least one of them must run as root. Not all have to, because dhcpcd drops privileges
// in all its processes but one.
func (all Processes) DHCPClient(daemon system.Stat) (pids []int) {
	program := executableOf(daemon.PID)
	if !slices.Contains(dhcpClients, program) {
		return nil
	}

	for _, p := range all {
		if p.Session == daemon.Session && executableOf(p.PID) == program && runsRootsFile(p.PID) {
			pids = append(pids, p.PID)
		}
	}

	if !slices.Contains(pids, daemon.PID) || !slices.ContainsFunc(pids, hasRealUIDOfRoot) {
		return nil
	}
	slices.Sort(pids)
	return pids
}

func exeLink(pid int) string { return "/proc/" + strconv.Itoa(pid) + "/exe" }

func executableOf(pid int) string {
	path, _ := os.Readlink(exeLink(pid)) // the path is empty if the process has exited
	return path
}

func hasRealUIDOfRoot(pid int) bool {
	uid, err := system.RealUID(pid)
	return err == nil && uid == 0
}

// runsRootsFile reports whether a process runs an executable that only root can write. It also checks by device and
// inode that this is the file we see at that path, because a process in another mount namespace could have any program
// there.
func runsRootsFile(pid int) bool {
	const cached = unix.AT_STATX_DONT_SYNC // does not wait for a network or FUSE file system
	var running, installed unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, exeLink(pid), cached, unix.STATX_BASIC_STATS, &running) != nil ||
		unix.Statx(unix.AT_FDCWD, executableOf(pid), cached, unix.STATX_BASIC_STATS, &installed) != nil {
		return false
	}
	isSame := running.Dev_major == installed.Dev_major && running.Dev_minor == installed.Dev_minor && running.Ino == installed.Ino
	return isSame && installed.Uid == 0 && installed.Mode&0o022 == 0
}
