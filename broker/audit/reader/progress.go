package reader

import (
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/tiles"
)

// Progress shows how far a long task has come.
type Progress interface {
	Add(steps int)
	Done()
}

// withProgress returns a source that advances a progress bar, whose steps are events, by each bundle that is read.
func withProgress(source audit.Source, progress Progress) audit.Source {
	return func(name string) ([]byte, error) {
		data, err := source(name)
		if isBundle, _ := tiles.CheckPath(name); isBundle && err == nil {
			progress.Add(audit.Width)
		}
		return data, err
	}
}
