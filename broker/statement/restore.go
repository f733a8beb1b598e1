package statement

import (
	"errors"
	"strings"
)

// maxEpoch is far above any real epoch.
const maxEpoch = 1 << 20

// Restore is an operator's statement that the deployment continues from a backup of its audit log. It begins a new
// epoch: brokers and hosts never again accept a grant or a request from before it.
type Restore struct {
	Head  `json:",embed"`
	Epoch uint64 `json:"epoch"` // 1 or more, and higher than every earlier epoch
	Size  uint64 `json:"size"`  // number of events in the restored audit log
	Root  Hash   `json:"root"`  // root of the Merkle tree of those events
	Why   string `json:"why"`   // 1–1000 bytes of UTF-8
	// Despite is the operator's reason for restoring an audit log that lacks or contradicts events that hosts may have
	// seen. Without it, hosts refuse a log that does not extend the one they know. Older messages have no Backup field
	// and put that information in this text, so use the methods below to read either field.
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

// HasFields reports whether the restore has a field that requires rules version 7.
func (r Restore) HasFields() bool { return r.Backup != BackupEnd{} || r.Extra != "" }

// losses returns what the restore message says about lost events. The result "said" is true if the message states where
// the backup ends. The result "hasReason" is true if the operator also gave a reason to accept other losses.
func (r Restore) losses() (end BackupEnd, said, hasReason bool) {
	if r.Backup != (BackupEnd{}) {
		return r.Backup, true, r.Despite != ""
	}
	return parseDespite(r.Despite)
}

// BackupEnd returns where the restore's backup ends, and whether the restore says so.
func (r Restore) BackupEnd() (end BackupEnd, said bool) {
	end, said, _ = r.losses()
	return end, said
}

// MayLackEvents reports whether the operator accepted that the restored audit log lacks events.
func (r Restore) MayLackEvents() bool {
	_, said, hasReason := r.losses()
	return said || hasReason
}

// Excuses reports whether this restore justifies a mismatch with an older checkpoint, given that checkpoint's epoch and
// size. The checkpoint must be from before the restore. In addition, either it must be newer than the backup, or the
// operator must have given an explicit reason.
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
