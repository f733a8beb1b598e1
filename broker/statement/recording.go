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

// Anchor fixes the first pieces of a recording in the record. Each piece has the hash of the one before.
type Anchor struct {
	ID     RecordingID `json:"id"`
	Pieces uint64      `json:"pieces"`          // how many the host has sealed; 0: none could be
	Newest Hash        `json:"newest,omitzero"` // of the signed header of the last of them
	Last   bool        `json:"last,omitzero"`   // the recording is over
	Gaps   uint64      `json:"gaps,omitzero"`   // in how many places the host left something out; the report says why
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
	case r.Anchor.Pieces > maxPieces || r.Anchor.Gaps > maxPieces:
		return fmt.Errorf("recorded: at most %d chunks and gaps are allowed", maxPieces)
	}
	_, err := ParseRecordingID(string(r.Anchor.ID))
	return err
}

// maxPieces is more than ten pieces a second for a week.
const maxPieces = 10_000_000
