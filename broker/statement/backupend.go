package statement

import (
	"fmt"
	"strings"
)

// BackupEnd says where the backup of a restore ends. The restored record keeps everything up to there.
//
// It stands as a fixed sentence at the end of Restore.Despite, and not in a field of its own: hosts and auditors of
// 0.1.0 and 0.2.0 refuse unknown fields, and accept a shorter record only from a restore with a Despite.
type BackupEnd struct {
	Events uint64
	Epoch  uint64 // 0: before the first restore
}

// This sentence is signed, and hosts and auditors of every release parse it, so its text must not change.
const (
	backupEndStart  = "the backup ends after "
	backupEndFormat = backupEndStart + "%d events, in epoch %d; later events are lost"
)

// Despite returns the Despite of a restore from this backup. The operator's own reason comes first, and may be empty.
func (b BackupEnd) Despite(reason string) string {
	sentence := fmt.Sprintf(backupEndFormat, b.Events, b.Epoch)
	switch both := reason + "; " + sentence; {
	case reason == "":
		return sentence
	case len(both) > MaxReason:
		return reason
	default:
		return both
	}
}

// Lacks reports whether the backup ends before the first so many events of an epoch are complete.
func (b BackupEnd) Lacks(epoch, events uint64) bool {
	return epoch > b.Epoch || epoch == b.Epoch && events > b.Events
}

// BackupEnd returns where the restore's backup ends, and whether the restore says so.
func (r Restore) BackupEnd() (end BackupEnd, said bool) {
	sentence := r.Despite[max(0, strings.LastIndex(r.Despite, backupEndStart)):]
	if _, err := fmt.Sscanf(sentence, backupEndFormat, &end.Events, &end.Epoch); err != nil ||
		sentence != end.Despite("") {
		return BackupEnd{}, false
	}
	return end, true
}

// Excuses reports whether the restored record may lack or contradict a checkpoint of an earlier epoch. The end of the
// backup excuses only what came after it. An operator's own reason excuses everything.
func (r Restore) Excuses(epoch, size uint64) bool {
	if end, said := r.BackupEnd(); said && r.Despite == end.Despite("") {
		return epoch < r.Epoch && end.Lacks(epoch, size)
	}
	return epoch < r.Epoch && r.Despite != ""
}
