package statement

import (
	"errors"
	"fmt"
)

// RecordingID names a recording: 26 random characters of a-z and 2-7.
type RecordingID string

// ParseRecordingID reads the id of a recording.
func ParseRecordingID(s string) (RecordingID, error) {
	if len(s) != 26 || !only(s, lower+"234567") {
		return "", fmt.Errorf("recording %.40q: expected 26 characters from a-z and 2-7", s)
	}
	return RecordingID(s), nil
}

// Anchor is a host's report of a recording's progress. It puts the hash of the newest chunk in the audit log. That one
// hash is enough to verify all chunks so far, because each chunk contains the hash of the previous one.
type Anchor struct {
	ID     RecordingID `json:"id"`
	Pieces uint64      `json:"pieces"`          // number of chunks encrypted so far; 0 if recording failed
	Newest Hash        `json:"newest,omitzero"` // identifies the newest chunk, by the hash of its signed header
	Last   bool        `json:"last,omitzero"`   // the recording is over
	Gaps   uint64      `json:"gaps,omitzero"`   // how many parts of the session were not recorded; Report.Why says why
}

func (r Report) checkAnchor() error {
	switch {
	case r.What != SessionRecorded && r.Anchor != nil:
		return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
	case r.What != SessionRecorded:
		return nil
	case r.Anchor == nil || r.Session == "":
		return errors.New("recorded: the fields session and anchor are required")
	case (r.Anchor.Pieces == 0) != r.Anchor.Newest.IsZero():
		return errors.New("recorded: a hash is required if there are chunks, and not allowed otherwise")
	case r.Anchor.Pieces > maxChunks || r.Anchor.Gaps > maxChunks:
		return fmt.Errorf("recorded: at most %d chunks and gaps are allowed", maxChunks)
	}
	_, err := ParseRecordingID(string(r.Anchor.ID))
	return err
}

// maxChunks limits the chunks in a recording. It allows more than ten per second for a week.
const maxChunks = 10_000_000

// Outlived is part of Report.Why if a recording's last gap is that processes ran on after it had ended.
const Outlived = "kept running, unrecorded, after the recording ended"
