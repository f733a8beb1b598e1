package exporter

import "pim-ssh/cmd/internal/program"

// Limits gives how much of each limit is used, and the same for the disk that holds a directory. The name is that of
// the metric; packaging/doc/dev/limits.md lists the limits.
func (s Scrape) Limits(name string, used map[string]float64, dir string) {
	for limit, share := range used {
		s.Add(name, program.LimitHelp, share, "limit", limit)
	}
	if share, known := program.DiskUsed(dir); known {
		s.Add(name, program.LimitHelp, share, "limit", "disk")
	}
}
