package audit

import (
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/cmd/pim-ssh/term"
)

// withProgress returns a source that advances a progress bar, whose steps are events, by each bundle that is read.
func withProgress(source audit.Source, progress *term.Progress) audit.Source {
	if progress == nil {
		return source
	}
	return func(name string) ([]byte, error) {
		data, err := source(name)
		if isBundle, _ := tiles.CheckPath(name); isBundle && err == nil {
			progress.Add(audit.Width)
		}
		return data, err
	}
}
