package agent

import (
	"github.com/go-json-experiment/json"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/display"
	"pim-ssh/pam/grants"
)

// Status is what the agent reports about itself to this host's doctor.
type Status struct {
	Revision uint64            `json:"revision"`         // of the policy in force
	Heard    statement.Time    `json:"heard,omitzero"`   // when a broker last sent a valid beat; 0: never
	Skew     statement.Seconds `json:"skew"`             // how far this clock is ahead of that broker's
	Granting bool              `json:"granting"`         // whether anything may start here at all
	Why      string            `json:"why"`              // why not; cut to maxWhy bytes
	Removed  bool              `json:"removed,omitzero"` // from the deployment: nothing will ever start here
	CopyAt   string            `json:"copy_at,omitzero"` // the address of a copy of this machine
}

const maxWhy = 300

// status is one line, well below wire.MaxAnswer.
func (a *Agent) status() string {
	s := a.Snapshot()
	a.Ledger.RLock()
	skew := a.Ledger.Skew
	a.Ledger.RUnlock()
	status := Status{Revision: s.Chain.Ref().Revision, Heard: s.Contact.Wall, Skew: skew, Granting: s.Halt == nil,
		Removed: a.Removed() != nil}
	for _, found := range a.Copies() {
		status.CopyAt = found.Where
	}
	if s.Halt != nil {
		status.Why = display.Shorten(display.Printable(s.Halt.Error()), maxWhy)
	} else if s.Now().Add(clock.MaxBehind) < s.Floor {
		status.Granting, status.Why = false, grants.ErrClockBehind.Error()
	}
	data, err := json.Marshal(status)
	if err != nil {
		return ""
	}
	return string(data)
}

// ParseStatus reads an answer's text.
func ParseStatus(text string) (Status, error) {
	var s Status
	err := statement.DecodeStrict([]byte(text), &s)
	return s, err
}
