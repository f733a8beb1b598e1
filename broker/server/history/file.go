package history

import (
	"cmp"
	"fmt"
	"os"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
)

// fileVersion changes with the fields or the rules of the index or of package alert: a file of another version is made
// again. That loses alerts and baselines once events are dropped, so Load must go on reading every version from 5 on.
const fileVersion = 5

// saved is the file's content. The SHA-256 of its JSON stands before it.
type saved[D derived | jsontext.Value] struct {
	Version int
	Sum     statement.Hash // of the events that it follows from
	Derived D

	Blocks    Blocks
	BlocksSum statement.Hash // of the events before Blocks.End
}

// Blocks is the events before End that block or unblock keys.
type Blocks struct {
	Events [][]byte
	End    uint64
}

// save writes the history to a file, durably: once events are dropped, it cannot be made from them again.
func (h *History) save(path string) error {
	h.saving.Lock()
	defer h.saving.Unlock()
	h.mu.RLock()
	events := h.derived.Detector.Events
	encoded, encodeErr := json.Marshal(h.derived)
	h.mu.RUnlock()
	sum, sumErr := h.log.Sum(events) // may wait for the disk
	blocks := *cmp.Or(h.Blocks.Load(), &Blocks{})
	blocksSum, _ := h.log.Sum(blocks.End) // without it, Load leaves them out
	data, err := json.Marshal(saved[jsontext.Value]{fileVersion, sum, encoded, blocks, blocksSum})
	if err = cmp.Or(encodeErr, sumErr, err); err != nil {
		return err
	}
	check := statement.HashOf(data)
	return atomicfile.Write(path, append(check[:], data...), 0o600)
}

// Load continues from a file, if that is whole and follows from this log.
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
