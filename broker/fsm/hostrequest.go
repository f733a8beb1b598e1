package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// Ask is a host's report that a user there wants to run a command with `pim-ssh sudo`. The user looks it up by its code
// from their own computer, and requests the role with their own key. An Ask gives no access, and brokers soon forget
// it. The report stays in the audit log.
type Ask struct {
	Code    statement.AskCode  `json:"code"`
	Host    statement.HostName `json:"host"`
	Account statement.Account  `json:"account"` // the account that ran pim-ssh sudo
	At      statement.Time     `json:"at"`      // by the host's clock, but no later than the event's time
	Index   uint64             `json:"index"`   // index of the HostReported event
}

// These constants limit how many pim-ssh sudo requests are stored, per host and in total. Further requests appear only
// in the audit log, and cannot be looked up by code.
const (
	mostAsksOfHost = 32
	mostAsks       = 10_000
)

func (a Ask) open(now statement.Time) bool { return now < a.At.Add(statement.AskCodeLife) }

// Ask looks up an unexpired `pim-ssh sudo` request by its code. Callers must show the result only to the user who owns
// the Unix account that ran the command.
func (s *State) Ask(code statement.AskCode, now statement.Time) (Ask, bool) {
	a, held := s.asks[code]
	return a, held && a.open(now)
}

// Asks returns all stored pim-ssh sudo requests, sorted by code.
func (s *State) Asks() []Ask {
	return slices.SortedFunc(maps.Values(s.asks), func(a, b Ask) int { return cmp.Compare(a.Code, b.Code) })
}

// putAsk stores a pim-ssh sudo request under its lookup code, unless there are too many requests. If the code is
// already in use, the existing request stays, so that one host cannot overwrite another host's request.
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
