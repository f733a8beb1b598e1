package statement

import (
	"errors"
	"strings"
)

// maxEpoch is far above any real epoch.
const maxEpoch = 1 << 20

// Restore is an operator's statement that the deployment continues from a backup of its record. It begins an epoch:
// brokers and hosts never again accept a grant or a request from before it.
type Restore struct {
	Head  `json:",embed"`
	Epoch uint64 `json:"epoch"` // 1 or more, and higher than every earlier epoch
	Size  uint64 `json:"size"`  // of the restored record, in events
	Root  Hash   `json:"root"`  // of the tree over them
	Why   string `json:"why"`   // 1–1000 bytes of UTF-8
	// Despite is the reason to accept a restored record that lacks or contradicts later events. Without it, hosts
	// refuse a record that does not continue the one they know. See BackupEnd.
	Despite string `json:"despite,omitzero"`
}

// RestoredHead returns the head of the restored record.
func (r Restore) RestoredHead() LogHead { return LogHead{Size: r.Size, Root: r.Root} }

func (r Restore) check() error {
	switch {
	case r.Epoch == 0 || r.Epoch > maxEpoch:
		return errors.New("epoch: must be at least 1")
	case r.Size == 0 || r.Root.IsZero():
		return errors.New("size and root are required, to identify the audit log that is restored")
	}
	if strings.Trim(r.Why, " ") == "" {
		return errors.New("a reason is required: give one with --why")
	}
	return firstError(
		r.Head.check(KindRestore, byPerson),
		inField("why", CheckText(r.Why, MaxReason)),
		inField("despite", CheckText(r.Despite, MaxReason)),
	)
}
