package history

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"os"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

// fileVersion is the format version of the history file. Increase it whenever the fields or logic of the index or of
// package alert change, unless the change only adds to the text of alerts.
//
// When you increase it, also teach Load to read the older files, from version 5 on. Today a file with any other version
// is discarded, and the history is rebuilt from the audit log. If old events have been archived, that loses their
// alerts and what the alert rules had learned from them.
const fileVersion = 5

// saved is the content of the history file. It is stored as JSON, preceded by the SHA-256 of that JSON.
type saved[D derived | jsontext.Value] struct {
	Version int
	Sum     statement.Hash // the audit log's running hash after the last event that the saved history covers
	Derived D

	Blocks    Blocks
	BlocksSum statement.Hash // the audit log's running hash at the index Blocks.End
}

// Blocks holds all key block and unblock events with an index below End.
type Blocks struct {
	Events [][]byte
	End    uint64
}

// save writes the history to a file, and syncs it to disk. The sync matters because the history cannot be rebuilt from
// the audit log once old events have been archived and deleted.
func (h *History) save(path string) error {
	h.saving.Lock()
	defer h.saving.Unlock()

	h.mu.RLock()
	events := h.derived.Detector.Events
	encoded, encodeErr := json.Marshal(h.derived)
	h.mu.RUnlock()

	sum, sumErr := h.log.Sum(events) // may wait for the disk
	blocks := *cmp.Or(h.Blocks.Load(), &Blocks{})
	blocksSum, _ := h.log.Sum(blocks.End) // if this fails, Load ignores the saved blocks
	data, err := json.Marshal(saved[jsontext.Value]{fileVersion, sum, encoded, blocks, blocksSum})
	if err = cmp.Or(encodeErr, sumErr, err); err != nil {
		return err
	}

	check := statement.HashOf(data)
	return atomicfile.Write(path, append(check[:], data...), 0o600)
}

// Load restores the history from a file, if the file is intact and was built from this audit log.
func (h *History) Load(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	const size = len(statement.Hash{})
	var file saved[derived]
	if len(data) < size || statement.HashOf(data[size:]) != statement.Hash(data) ||
		json.Unmarshal(data[size:], &file) != nil || file.Version != fileVersion {
		return fmt.Errorf("%s is damaged, or was written by a different version", path)
	}
	if sum, err := h.log.Sum(file.Derived.Detector.Events); err != nil || sum != file.Sum {
		return fmt.Errorf("%s was built from different events; this is normal after a restore", path)
	}

	if err := file.Derived.Detector.Resume(policyfile.DifferenceForAlert); err != nil {
		return err
	}
	if sum, err := h.log.Sum(file.Blocks.End); err == nil && sum == file.BlocksSum {
		h.Blocks.Store(&file.Blocks)
	}
	file.Derived.Index.resume()

	h.mu.Lock()
	defer h.mu.Unlock()
	h.derived = file.Derived
	return nil
}
