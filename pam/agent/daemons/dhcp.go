package daemons

import (
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// dhcpClients are the programs that ifupdown starts to renew a lease. BusyBox's udhcpc cannot be listed, because its
// executable is also a shell.
var dhcpClients = []string{"/usr/sbin/dhclient", "/usr/sbin/dhcpcd"}

// DHCPClient returns the pids of a daemon if it is the system's DHCP client and runs as root, and otherwise nil. dhcpcd
// consists of several processes, of which only one remains root.
func (all Processes) DHCPClient(daemon system.Stat) (pids []int) {
	if !slices.Contains(dhcpClients, executableOf(daemon.PID)) {
		return nil
	}
	for _, p := range all {
		if p.Session == daemon.Session && slices.Contains(dhcpClients, executableOf(p.PID)) {
			pids = append(pids, p.PID)
		}
	}
	if !slices.ContainsFunc(pids, hasRealUIDOfRoot) {
		return nil
	}
	slices.Sort(pids)
	return slices.DeleteFunc(pids, func(pid int) bool { return !runsRootsFile(pid) })
}

func exeLink(pid int) string { return "/proc/" + strconv.Itoa(pid) + "/exe" }

// executableOf does not touch the file, whose file system may hang.
func executableOf(pid int) string {
	path, _ := os.Readlink(exeLink(pid)) // a process that has exited has none
	return path
}

func hasRealUIDOfRoot(pid int) bool {
	uid, err := system.RealUID(pid)
	return err == nil && uid == 0
}

// runsRootsFile reports whether only root can write a process's executable. It compares the files, because in another
// mount namespace any program can have that path.
func runsRootsFile(pid int) bool {
	var running, installed unix.Stat_t
	if unix.Stat(exeLink(pid), &running) != nil || unix.Stat(executableOf(pid), &installed) != nil {
		return false
	}
	return running.Dev == installed.Dev && running.Ino == installed.Ino && running.Uid == 0 && running.Mode&0o022 == 0
}
