package backup

import (
	"errors"
	"fmt"

	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Filing looks for the operator's statement about a carryover. It is always among the events behind that carryover, so
// a backup has it, and a restored broker can show it.
type Filing struct {
	Of    *carryover.Carryover // nil needs no statement
	proof *statement.Proof
}

// See looks at the next event.
func (f *Filing) See(leaf []byte) {
	if f.Of == nil || f.proof != nil || !event.MayBeKind(leaf, "RecordArchived") {
		return
	}
	e, _ := event.Decode(leaf) // the replay names an error
	if filed, is := e.(*event.RecordArchived); is {
		if body := (fsm.Archived{Proof: filed.Proof}).Body(); body.Size == f.Of.Size() && f.Of.IsNamedBy(body) {
			f.proof = &filed.Proof
		}
	}
}

// Check returns nil if an operator has signed for exactly this carryover.
func (f *Filing) Check(chain policy.Chain) error {
	if f.Of == nil {
		return nil
	}
	if f.proof == nil {
		return errors.New("none of its events contains an operator's signature for its archive snapshot")
	}
	_, err := carryover.OpenStatement(*f.proof, chain)
	return err
}

// Verify is verifylog.VerifyLeaves for leaves whose carryover is not verified yet.
func Verify(leaves verifylog.Leaves) (verifylog.Sound, error) {
	all := leaves.All
	filing := Filing{Of: leaves.From}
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

// OnlyArchived tells people what a backup lacks that begins with the carryover of so many events.
func OnlyArchived(events uint64) string {
	return fmt.Sprintf("the first %d events are only in the archive: the backup contains the state after them", events)
}
