package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// Ask is a host's report that somebody there wants to run something with `pim-ssh sudo`. By its code the person finds
// it from their own computer and requests the role with their own key. It gives no access, and brokers forget it soon:
// the record keeps the report.
type Ask struct {
	Code    statement.AskCode  `json:"code"`
	Host    statement.HostName `json:"host"`
	Account statement.Account  `json:"account"` // who asked
	At      statement.Time     `json:"at"`      // by the host's clock, and not after the brokers'
	Index   uint64             `json:"index"`   // of the report's event
}

// How many asks are kept at a time. Later ones are only in the record, and their codes find nothing.
const (
	mostAsksOfHost = 32
	mostAsks       = 10_000
)

func (a Ask) open(now statement.Time) bool { return now < a.At.Add(statement.AskCodeLife) }

// Ask returns the open ask that a code stands for. Callers show it only to the person whose account asked.
func (s *State) Ask(code statement.AskCode, now statement.Time) (Ask, bool) {
	a, held := s.asks[code]
	return a, held && a.open(now)
}

// Asks returns every stored ask, sorted by code.
func (s *State) Asks() []Ask {
	return slices.SortedFunc(maps.Values(s.asks), func(a, b Ask) int { return cmp.Compare(a.Code, b.Code) })
}

// putAsk stores an ask, unless there are too many. The code of an open ask is taken: no other host can replace it.
func (s *State) putAsk(e *event.HostReported, report statement.Report) {
	ask := Ask{report.Asked.Code, e.Host, report.Account, min(report.At, e.At), e.Index}
	maps.DeleteFunc(s.asks, func(_ statement.AskCode, old Ask) bool { return !old.open(s.now) })
	ofHost := 0
	for _, other := range s.asks {
		if other.Host == ask.Host {
			ofHost++
		}
	}
	if _, taken := s.asks[ask.Code]; !taken && ask.open(s.now) && ofHost < mostAsksOfHost && len(s.asks) < mostAsks {
		s.asks[ask.Code] = ask
	}
}
