package storage

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"

	"pim-ssh/broker/statement"
)

const (
	// submittedDir holds the newest reports of break-glass and console sessions that brokers have accepted. The agent
	// uses them to avoid reporting a session twice, and to resend reports that brokers lose when they are restored from
	// a backup.
	submittedDir = "recorded"
	// maxSubmitted is how many reports are kept. A session has two: its start and its end.
	maxSubmitted = 256
)

// LogPosition is the position of a report in the audit log.
type LogPosition struct{ Epoch, Index uint64 }

const submittedFormat = "%08d-%020d.json"

func (r LogPosition) fileName() string { return fmt.Sprintf(submittedFormat, r.Epoch, r.Index) }

// PutSubmitted saves a report that brokers have accepted.
func (s *AgentDir) PutSubmitted(at LogPosition, report statement.Proof) error {
	data, err := json.Marshal(report)
	if err != nil {
		return err
	}
	all, err := s.ListSubmitted()
	excess := max(0, len(all)+1-maxSubmitted)
	for _, old := range all[:excess] {
		s.Discard(submittedDir, old.fileName())
	}
	s.Keep(data, submittedDir, at.fileName())
	s.Sync(submittedDir)
	return err
}

// ListSubmitted lists what PutSubmitted saved, the oldest first.
func (s *AgentDir) ListSubmitted() ([]LogPosition, error) {
	names, err := s.List(submittedDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var all []LogPosition
	for _, name := range names {
		var at LogPosition
		_, err := fmt.Sscanf(name, submittedFormat, &at.Epoch, &at.Index)
		if err == nil && at.fileName() == name {
			all = append(all, at)
		}
	}
	return all, err
}

// ReadSubmitted reads a report that PutSubmitted saved.
func (s *AgentDir) ReadSubmitted(at LogPosition) (report statement.Report, err error) {
	proof, err := s.ReadProof(submittedDir, at.fileName())
	if err == nil {
		err = statement.DecodeStrict(proof.Payload, &report)
	}
	return report, err
}

// DropSubmitted removes a report that PutSubmitted saved.
func (s *AgentDir) DropSubmitted(at LogPosition) {
	s.Discard(submittedDir, at.fileName())
}
