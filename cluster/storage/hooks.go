package storage

import "os"

// Hooks are where test support changes an event log and the reserved disk space, before anything else uses them. The
// zero value is production.
type Hooks struct {
	// Before is called before a step, with the log's locks held. If it returns an error, the step fails with that.
	Before func(Step) error
	// AlwaysRewrite has Compact write events.db anew however little there is to prune.
	AlwaysRewrite bool
	// Allocate stands in for the system call that reserves blocks.
	Allocate func(file *os.File, offset, length int64) error
}

// allocate gives a file blocks, and leaves its size as it is.
func (h Hooks) allocate(file *os.File, offset, length int64) error {
	if h.Allocate != nil {
		return h.Allocate(file, offset, length)
	}
	return fallocate(file, offset, length)
}

// Step is one of the changes to the disk that Compact and Drop make in turn.
type Step string

// The closed set.
const (
	StepRename          Step = "naming a file"              // a bundle or a carryover that is written
	StepCommit          Step = "recording a file"           // in events.db
	StepPrune           Step = "pruning"                    // events.db in place
	StepReplace         Step = "replacing events.db"        // by the one that was written anew
	StepRemoveCarryover Step = "removing the old carryover" // if there is one
	StepRemoveBundle    Step = "removing a bundle"
	StepForget          Step = "forgetting bundles" // whose files are removed
)

// step takes a step.
func (l *EventLog) step(step Step, do func() error) error {
	if l.Hooks.Before != nil {
		if err := l.Hooks.Before(step); err != nil {
			return err
		}
	}
	return do()
}
