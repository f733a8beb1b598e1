package archive

import (
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// An archive period normally ends with the month, or after about usualSpan events. It can run longer, because its last
// event must meet two conditions. That event must fill a bundle of 256 events, and be the last event that its state
// machine command logged.
const (
	usualSpan = 1 << 22
	maxSpan   = 1 << 24
)

// Ends divides the unarchived events into archive periods. Pass each event to Add, and then read the result from Sizes.
type Ends struct {
	first  uint64 // the index of the current period's first event
	latest statement.Time
	month  string // the month in which the current period ends

	Sizes []uint64 // the size of the audit log at the end of each period, ascending
}

// NewEnds returns an Ends whose first period starts at the given event index. Events later than the given time are not
// included in any period.
func NewEnds(first uint64, latest statement.Time) *Ends { return &Ends{first: first, latest: latest} }

// Add takes the next event of the log. If a period may end after this event, Add either extends the last period in
// s.Sizes to there, or adds a new period.
func (s *Ends) Add(e verifylog.Event) {
	size := e.Index + 1
	if size%logtree.Width != 0 || !e.Last || e.Head().At > s.latest {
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
