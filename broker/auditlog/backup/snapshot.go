package backup

import (
	"errors"
	"fmt"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// SnapshotSignature finds the event in which an operator signed the hash of an archive snapshot. That event is always
// logged after the events that the snapshot replaces. So every backup that starts with the snapshot contains the
// signature, and a restored broker can present it.
type SnapshotSignature struct {
	Of    *carryover.Snapshot // the archive snapshot; if nil, there is nothing to check
	proof *statement.Proof
}

// See takes the backup's next event. If the event contains the operator's signature for the archive snapshot f.Of, See
// saves it for Check.
func (f *SnapshotSignature) See(leaf []byte) {
	if f.Of == nil || f.proof != nil || !event.MayBeKind(leaf, "RecordArchived") {
		return
	}
	e, _ := event.Decode(leaf) // the replay reports decoding errors
	if filed, is := e.(*event.RecordArchived); is {
		if body := (fsm.Archived{Proof: filed.Proof}).Body(); body.Size == f.Of.Size() && f.Of.IsNamedBy(body) {
			f.proof = &filed.Proof
		}
	}
}

// Check verifies that the events passed to See included an operator's signed message with the hash of this archive
// snapshot.
func (f *SnapshotSignature) Check(chain policy.Chain) error {
	if f.Of == nil {
		return nil
	}
	if f.proof == nil {
		return errors.New("none of its events contains an operator's signature for its archive snapshot")
	}
	_, err := carryover.OpenStatement(*f.proof, chain)
	return err
}

// Verify is like verifylog.VerifyLeaves. If the backup begins with an archive snapshot, it also checks that an operator
// signed that snapshot's hash.
func Verify(leaves verifylog.Leaves) (verifylog.ValidLog, error) {
	all := leaves.All
	filing := SnapshotSignature{Of: leaves.From}
	leaves.All = func(yield func([]byte, error) bool) {
		for leaf, err := range all {
			if !yield(leaf, err) || err != nil {
				return
			}
			filing.See(leaf)
		}
	}

	sound, err := verifylog.VerifyLeaves(leaves)
	if err != nil {
		return sound, err
	}
	return sound, filing.Check(sound.Chain)
}

// OnlyArchived returns a notice for users that a backup lacks the given number of archived events.
func OnlyArchived(events uint64) string {
	return fmt.Sprintf("the first %d events are only in the archive: the backup contains the state after them", events)
}
