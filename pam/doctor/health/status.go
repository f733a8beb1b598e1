package health

import (
	"encoding/json/v2"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
)

// Status is what the agent reports about itself to this host's doctor.
type Status struct {
	Revision uint64            `json:"revision"`         // the current policy revision
	Heard    statement.Time    `json:"heard,omitzero"`   // the last contact with a broker, or 0 if there was none
	Skew     statement.Seconds `json:"skew"`             // how far this host's clock was ahead of the broker's at the last contact
	Granting bool              `json:"granting"`         // whether any grant may start a session on this host
	Why      string            `json:"why"`              // why Granting is false, truncated to maxWhy bytes
	Removed  bool              `json:"removed,omitzero"` // the host was removed from the deployment for good
	// Two different signed policy revisions have the same number, and root has not resolved that.
	Forked bool   `json:"forked,omitzero"`
	CopyAt string `json:"copy_at,omitzero"` // the address of a copy of this machine
}

const maxWhy = 300

// ownFindingsFile holds the findings that only the agent knows, as of its last status reply. They go in a file because
// they do not fit into the reply.
const ownFindingsFile = "agent-findings.json"

// ReadOwnFindings reads the file with the findings that only the running agent knows. The agent updates that file when
// it answers a status query, so send one first.
func ReadOwnFindings(runDir string) ([]finding.Finding, error) {
	data, err := os.ReadFile(filepath.Join(runDir, ownFindingsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var found []finding.Finding
	if err == nil {
		err = statement.DecodeStrict(data, &found)
	}
	return found, err
}

func (m *Monitor) writeOwnFindings() error {
	var own []finding.Finding
	now := m.assess()
	for _, c := range now.findings {
		if !now.byDoctor(c) {
			c.Where = text.Printable(c.Where)
			c.What = text.Printable(c.What)
			c.Next = text.Printable(c.Next)
			own = append(own, c.Finding)
		}
	}

	path := filepath.Join(m.c.RunDir, ownFindingsFile)
	if len(own) == 0 {
		return atomicfile.RemoveNoSync(path)
	}
	data, err := json.Marshal(own)
	if err != nil {
		return err
	}
	return atomicfile.WriteNoSync(path, data)
}

// Status returns the agent's answer to a status query from root. It is one line of JSON, well below the protocol's size
// limit, wire.MaxAnswer.
func (m *Monitor) Status() string {
	if err := m.writeOwnFindings(); err != nil {
		m.c.Log.Error("cannot save the agent's findings; doctor does not show them", "error", err)
	}

	s := m.c.Agent.Snapshot()
	status := Status{Revision: s.Chain.Ref().Revision, Heard: s.Contact.Wall, Skew: s.Skew, Granting: s.Stopped == nil,
		Removed: s.Removed != nil, Forked: errors.Is(s.Stopped, policy.ErrFork)}
	for _, found := range m.c.Agent.OwnFindings() {
		if found.ID == finding.MachineCopied {
			status.CopyAt = found.Where
		}
	}
	if s.Stopped != nil {
		status.Why = text.Shorten(text.Printable(s.Stopped.Error()), maxWhy)
	} else if s.Now().Add(clock.MaxBehind) < s.NewestTime {
		status.Granting = false
		status.Why = ledger.ErrClockBehind.Error()
	}

	data, err := json.Marshal(status)
	if err != nil {
		return ""
	}
	return string(data)
}

// ParseStatus parses the text that Monitor.Status returns.
func ParseStatus(text string) (Status, error) {
	var s Status
	err := statement.DecodeStrict([]byte(text), &s)
	return s, err
}
