package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// SudoRequest is a host's report that a user there wants to run a command with `pim-ssh sudo`. The user looks it up by its code
// from their own computer, and requests the role with their own key. A SudoRequest gives no access, and brokers soon forget
// it. The report stays in the audit log.
type SudoRequest struct {
	Code    statement.AskCode  `json:"code"`
	Host    statement.HostName `json:"host"`
	Account statement.Account  `json:"account"` // the account that ran pim-ssh sudo
	At      statement.Time     `json:"at"`      // by the host's clock, but no later than the event's time
	Index   uint64             `json:"index"`   // index of the HostReported event
}

// These constants limit how many pim-ssh sudo requests are stored, per host and in total. Further requests appear only
// in the audit log, and cannot be looked up by code.
const (
	maxSudoRequestsPerHost = 32
	maxSudoRequests        = 10_000
)

func (a SudoRequest) open(now statement.Time) bool { return now < a.At.Add(statement.AskCodeLife) }

// SudoRequest looks up an unexpired `pim-ssh sudo` request by its code. Callers must show the result only to the user who owns
// the Unix account that ran the command.
func (s *State) SudoRequest(code statement.AskCode, now statement.Time) (SudoRequest, bool) {
	a, held := s.sudoRequests[code]
	return a, held && a.open(now)
}

// SudoRequests returns all stored pim-ssh sudo requests, sorted by code.
func (s *State) SudoRequests() []SudoRequest {
	return slices.SortedFunc(maps.Values(s.sudoRequests), func(a, b SudoRequest) int { return cmp.Compare(a.Code, b.Code) })
}

// putSudoRequest stores a pim-ssh sudo request under its lookup code, unless there are too many requests. If the code is
// already in use, the existing request stays, so that one host cannot overwrite another host's request.
func (s *State) putSudoRequest(e *event.HostReported, report statement.Report) {
	ask := SudoRequest{report.Asked.Code, e.Host, report.Account, min(report.At, e.At), e.Index}
	maps.DeleteFunc(s.sudoRequests, func(_ statement.AskCode, old SudoRequest) bool { return !old.open(s.now) })
	ofHost := 0
	for _, other := range s.sudoRequests {
		if other.Host == ask.Host {
			ofHost++
		}
	}
	if _, taken := s.sudoRequests[ask.Code]; !taken && ask.open(s.now) && ofHost < maxSudoRequestsPerHost && len(s.sudoRequests) < maxSudoRequests {
		s.sudoRequests[ask.Code] = ask
	}
}
