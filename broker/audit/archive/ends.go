package archive

import (
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/statement"
)

// A period ends at the end of a month, or after about usualSpan events. It may be longer, because its last event must
// both fill a bundle and be the last event of a command.
const (
	usualSpan = 1 << 22
	maxSpan   = 1 << 24
)

// Ends chooses where new periods end, given the events that are not archived yet.
type Ends struct {
	first  uint64 // the index of the current period's first event
	latest statement.Time
	month  string // the month in which the current period ends

	Sizes []uint64 // the size of the audit log at the end of each period, ascending
}

// NewEnds returns an Ends that starts at the given event index. No period will end after the given time.
func NewEnds(first uint64, latest statement.Time) *Ends { return &Ends{first: first, latest: latest} }

// Add considers the next event as the end of a period.
func (s *Ends) Add(e verifylog.Event) {
	size := e.Index + 1
	if size%audit.Width != 0 || !e.Last || e.Head().At > s.latest {
		return
	}
	month := e.Head().At.Std().Format("2006-01")
	if last := len(s.Sizes) - 1; month == s.month && size-s.first <= usualSpan {
		s.Sizes = s.Sizes[:last]
	} else if last >= 0 {
		s.first = s.Sizes[last]
	}
	s.Sizes = append(s.Sizes, size)
	s.month = month
}
