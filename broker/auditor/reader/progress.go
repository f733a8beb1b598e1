package reader

import (
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
)

// Progress shows how far a long task has come.
type Progress interface {
	Add(steps int)
	Done()
}

// withProgress wraps a source so that each bundle that is read advances a progress bar by a bundle's worth of events.
func withProgress(source logtree.Source, progress Progress) logtree.Source {
	return func(name string) ([]byte, error) {
		data, err := source(name)
		if isBundle, _ := tiles.CheckPath(name); isBundle && err == nil {
			progress.Add(logtree.Width)
		}
		return data, err
	}
}

// showProgress counts the events that the selection reads, until done is called.
func (s *Selection) showProgress(task string) (done func()) {
	progress := s.logs.config.Progress(task, 0)
	source := s.auditLog.Source
	s.auditLog.Source = withProgress(source, progress)
	return func() {
		s.auditLog.Source = source
		progress.Done()
	}
}
