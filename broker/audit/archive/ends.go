package archive

import (
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/statement"
)

// A period ends with its month, or after about usualSpan events. It can end only where a command and a bundle end
// together, so it may be longer.
const (
	usualSpan = 1 << 22
	maxSpan   = 1 << 24
)

// Ends chooses where periods end, from the events behind an archive.
type Ends struct {
	first  uint64 // of the period that is open
	latest statement.Time
	month  string // of the last of Sizes

	Sizes []uint64 // rising
}

// NewEnds begins behind so many events. No period gets a last event that is later than latest.
func NewEnds(first uint64, latest statement.Time) *Ends { return &Ends{first: first, latest: latest} }

// Add takes the next event.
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
