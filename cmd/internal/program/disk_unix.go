//go:build unix

package program

import "golang.org/x/sys/unix"

// LimitHelp is the help text of the metric that shows how much of each limit, including disk space, is in use.
const LimitHelp = "Fraction of a limit that is in use, from 0 to 1: in total, or by the user or host that uses the most."

// DiskUsed returns the used fraction of the file system that holds dir, by blocks or by inodes, whichever is higher.
func DiskUsed(dir string) (share float64, known bool) {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil || disk.Blocks == 0 {
		return 0, false
	}
	share = 1 - float64(disk.Bavail)/float64(disk.Bavail+disk.Blocks-disk.Bfree) // the same formula as df
	if disk.Files > 0 {
		share = max(share, 1-float64(disk.Ffree)/float64(disk.Files))
	}
	return share, true
}
