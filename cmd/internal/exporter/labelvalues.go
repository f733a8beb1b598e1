package exporter

import "sync"

// maxLabelValues is how many distinct values one metric label may have. It is well above the number of different
// problems ("findings") that hosts can report, whose IDs are used as label values.
const maxLabelValues = 256

// LabelValues limits the number of distinct values of a metric label, when other machines supply those values.
// Prometheus stores a separate time series for each value. The zero value is ready to use.
type LabelValues struct {
	mu   sync.Mutex
	seen map[string]bool
}

// Of returns the label value to export. That is value itself, unless it is new and maxLabelValues has been reached, in
// which case it is "other".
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
