package exporter

import "sync"

// maxLabelValues is well above the number of distinct finding IDs.
const maxLabelValues = 256

// LabelValues bounds a label whose values come from other machines: each new value is a series that Prometheus keeps.
// The zero value is ready to use.
type LabelValues struct {
	mu   sync.Mutex
	seen map[string]bool
}

// Of returns the value itself, or "other" for a new one when there are too many.
func (l *LabelValues) Of(value string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.seen[value] && len(l.seen) >= maxLabelValues {
		return "other"
	}
	if l.seen == nil {
		l.seen = map[string]bool{}
	}
	l.seen[value] = true
	return value
}
