package hoststore

import (
	"os"
	"path/filepath"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/api"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// ProgressFile has the Progress in JSON.
const ProgressFile = "hosts-progress"

// Progress says how up to date the saved hosts are. Without it, the client fetches them all again.
type Progress struct {
	Revision uint64          `json:"revision"`         // of the policy at that time
	Position api.LogPosition `json:"position"`         // the changes before it have been fetched
	Version  statement.Hash  `json:"version,omitzero"` // in a small fleet: of the last list that verified without a warning
	IsLarge  bool            `json:"large,omitzero"`   // the saved hosts may be only some of the enrolled ones
}

// ReadProgress returns the zero Progress if the file is missing or damaged.
func ReadProgress(dir string) (p Progress) {
	data, err := os.ReadFile(filepath.Join(dir, ProgressFile))
	if err != nil || ChangedAt(dir).IsZero() || json.Unmarshal(data, &p) != nil {
		return Progress{}
	}
	return p
}

// Write replaces the saved progress.
func (p Progress) Write(dir string) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return atomicfile.WriteNoDirSync(filepath.Join(dir, ProgressFile), data, 0o600)
}
