package exporter

import "pim-ssh/cmd/internal/program"

// Limits emits one metric with the used fraction of each limit, and of the disk that holds dir.
// packaging/doc/dev/limits.md lists the limits.
func (s Scrape) Limits(name string, used map[string]float64, dir string) {
	for limit, share := range used {
		s.Add(name, program.LimitHelp, share, "limit", limit)
	}
	if share, known := program.DiskUsed(dir); known {
		s.Add(name, program.LimitHelp, share, "limit", "disk")
	}
}
