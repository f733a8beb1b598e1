package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

const (
	// recordedDir holds the newest reports of entries that brokers have taken, in case a restore loses them.
	recordedDir = "recorded"
	// maxRecorded is how many it holds; then the oldest goes. An entry has two reports: its start and its end.
	maxRecorded = 256
)

// Recorded is where a report stands in the brokers' record.
type Recorded struct{ Epoch, Index uint64 }

const recordedFormat = "%08d-%020d.json"

func (r Recorded) fileName() string { return fmt.Sprintf(recordedFormat, r.Epoch, r.Index) }

// PutRecorded saves a report that brokers have taken.
func (s *Spool) PutRecorded(at Recorded, report statement.Proof) error {
	if err := os.MkdirAll(s.Path(recordedDir), 0o700); err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	all, err := s.ListRecorded()
	for _, old := range all[:max(0, len(all)+1-maxRecorded)] {
		err = errors.Join(err, s.DropRecorded(old))
	}
	return errors.Join(err, s.PutJSON(report, recordedDir, at.fileName()))
}

// ListRecorded lists what PutRecorded saved, the oldest first.
func (s *Spool) ListRecorded() ([]Recorded, error) {
	names, err := s.List(recordedDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var all []Recorded
	for _, name := range names {
		var at Recorded
		if _, err := fmt.Sscanf(name, recordedFormat, &at.Epoch, &at.Index); err == nil && at.fileName() == name {
			all = append(all, at)
		}
	}
	return all, err
}

// ReadRecorded reads a report that PutRecorded saved.
func (s *Spool) ReadRecorded(at Recorded) (report statement.Report, err error) {
	proof, err := s.ReadProof(recordedDir, at.fileName())
	if err == nil {
		err = statement.DecodeStrict(proof.Payload, &report)
	}
	return report, err
}

// DropRecorded removes a report that PutRecorded saved.
func (s *Spool) DropRecorded(at Recorded) error {
	return atomicfile.Remove(s.Path(recordedDir, at.fileName()))
}
