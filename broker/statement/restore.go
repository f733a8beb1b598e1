package statement

import (
	"errors"
	"strings"
)

// maxEpoch is a sanity limit for Restore.Epoch, far above any real number of restores.
const maxEpoch = 1 << 20

// Restore is an operator's statement that the deployment continues from a backup of its audit log. It begins a new
// epoch: brokers and hosts never again accept a grant or a request from before it.
type Restore struct {
	Head  `json:",embed"`
	Epoch uint64 `json:"epoch"` // 1 or more, and higher than every earlier epoch
	Size  uint64 `json:"size"`  // number of events in the restored audit log
	Root  Hash   `json:"root"`  // root of the Merkle tree of those events
	Why   string `json:"why"`   // 1–1000 bytes of UTF-8
	// Despite is the operator's reason for going ahead although the backup lacks or contradicts events that hosts may
	// have seen. Without it, hosts refuse an audit log that is not a continuation of the log that they know.
	//
	// Older messages have no Backup field, and say in this text where the backup ends. The methods below understand
	// both forms, so use them instead of reading the fields.
	Despite string `json:"despite,omitzero"`

	// The fields below require rules version 7.
	Backup BackupEnd `json:"backup,omitzero"`
	Extra  Extra     `json:"extra,omitzero"`
}

// BackupEnd is the position in the audit log at which a backup ends. Restoring the backup keeps all events up to that
// position.
type BackupEnd struct {
	Events uint64 `json:"events"`
	Epoch  uint64 `json:"epoch,omitzero"` // 0 if the backup predates the first restore
}

// Lacks reports whether the backup ends before the given epoch and event count.
func (b BackupEnd) Lacks(epoch, events uint64) bool {
	return epoch > b.Epoch || (epoch == b.Epoch && events > b.Events)
}

// HasFields reports whether r.Backup or r.Extra is set. Both require rules version 7.
func (r Restore) HasFields() bool { return r.Backup != BackupEnd{} || r.Extra != "" }

// losses returns what the message says about the events that the restore loses. If it states where the backup ends,
// losses returns that position and sets said to true. If the operator gave a reason to accept further losses, hasReason
// is true.
func (r Restore) losses() (end BackupEnd, said, hasReason bool) {
	if r.Backup != (BackupEnd{}) {
		return r.Backup, true, r.Despite != ""
	}
	return parseDespite(r.Despite)
}

// BackupEnd returns the position in the audit log at which the restored backup ends. It returns false if the message
// does not state that position.
func (r Restore) BackupEnd() (end BackupEnd, said bool) {
	end, said, _ = r.losses()
	return end, said
}

// MayLackEvents reports whether the operator accepted that the restored audit log lacks events.
func (r Restore) MayLackEvents() bool {
	_, said, hasReason := r.losses()
	return said || hasReason
}

// Excuses reports whether this restore explains why the audit log no longer matches a checkpoint with the given epoch
// and size.
//
// A checkpoint from between the backup and the restore is excused, because it covers events that were lost. If the
// operator gave an explicit reason, every checkpoint from before the restore is excused.
func (r Restore) Excuses(epoch, size uint64) bool {
	end, said, hasReason := r.losses()
	return epoch < r.Epoch && (hasReason || (said && end.Lacks(epoch, size)))
}

// DespiteText returns the operator's reason and where the backup ends, for display.
func (r Restore) DespiteText() string {
	if r.Backup == (BackupEnd{}) {
		return r.Despite
	}
	return r.Backup.Despite(r.Despite)
}

// RestoredHead returns the head of the restored audit log.
func (r Restore) RestoredHead() LogHead { return LogHead{Size: r.Size, Root: r.Root} }

func (Restore) kind() Kind { return KindRestore }

func (r Restore) check() error {
	switch {
	case r.Epoch == 0 || r.Epoch > maxEpoch:
		return errors.New("epoch: must be at least 1")
	case r.Size == 0 || r.Root.IsZero():
		return errors.New("size and root are required, to identify the audit log that is restored")
	case r.Backup != BackupEnd{} && (r.Backup.Events == 0 || r.Backup.Events > r.Size || r.Backup.Epoch >= r.Epoch):
		return errors.New("backup: must end inside the audit log that is restored, and in an earlier epoch")
	}
	if strings.Trim(r.Why, " ") == "" {
		return errors.New("a reason is required: give one with --why")
	}
	return firstError(
		r.Head.check(KindRestore, byPerson),
		inField("why", CheckText(r.Why, MaxReason)),
		inField("despite", CheckText(r.Despite, MaxReason)),
		r.Extra.check(),
	)
}
