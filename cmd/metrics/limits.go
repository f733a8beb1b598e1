package metrics

import "golang.org/x/sys/unix"

// Limits gives how much of each limit is used, and the same for the disk that holds a directory. The name is that of
// the metric; packaging/doc/limits.md lists the limits.
func (s Scrape) Limits(name string, used map[string]float64, dir string) {
	const help = "How much of a limit is used, from 0 to 1: by all together, or by the person or host that uses most."
	for limit, share := range used {
		s.Add(name, help, share, "limit", limit)
	}
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil || disk.Blocks == 0 {
		return
	}
	share := 1 - float64(disk.Bavail)/float64(disk.Bavail+disk.Blocks-disk.Bfree) // as df counts
	if disk.Files > 0 {
		share = max(share, 1-float64(disk.Ffree)/float64(disk.Files))
	}
	s.Add(name, help, share, "limit", "disk")
}
