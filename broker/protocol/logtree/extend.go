package logtree

import (
	"errors"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/statement"
)

// Errors for two tree heads that contradict each other, or for tiles that contradict their tree head. Test with
// errors.Is.
var (
	ErrForked = errors.New("the audit log was rewritten: two signed checkpoints contradict each other")
	ErrShrunk = errors.New("the audit log has become shorter")
	ErrForged = errors.New("the tiles do not match the signed checkpoint")
)

// LacksEvents reports whether an error says that an audit log lacks events that someone saw before.
func LacksEvents(err error) bool { return errors.Is(err, ErrShrunk) || errors.Is(err, ErrForked) }

// Hints that tell an operator how to restore the cluster, for errors after which the brokers cannot keep using their
// audit log.
const (
	HintRestore = "stop the brokers, run pim-brokerd export FILE --to KEY on one, and then " +
		"pim-ssh cluster restore FILE --identity KEYFILE --why TEXT"
	HintSnapshot = "if the brokers went back to a snapshot, an operator must " + HintRestore + " --despite TEXT"
)

// Extends checks that the newer log begins with all events of the older log. It reads hash tiles from the source, and
// verifies them against the newer root.
//
// An error that wraps ErrShrunk, ErrForked or ErrForged means that the broker is at fault, and its text gives the logs'
// sizes. Any other error is from reading the source.
func Extends(source Source, older, newer statement.LogHead) error {
	switch {
	case newer.Size < older.Size:
		return fmt.Errorf("%w: it has %d events, but had %d before", ErrShrunk, newer.Size, older.Size)
	case newer.Size == older.Size && newer.Root != older.Root:
		return fmt.Errorf("%w: %d events have both root %s and root %s", ErrForked, newer.Size, older.Root, newer.Root)
	case newer.Size == older.Size || older.Size == 0:
		return nil
	}

	root, err := tlog.TreeHash(int64(older.Size), ProvenHashes(newer, source))
	if err != nil {
		return fmt.Errorf("tree of %d events: %w", newer.Size, err)
	}
	if statement.Hash(root) != older.Root {
		return fmt.Errorf("%w: the first %d of %d events have root %s, but had root %s", ErrForked, older.Size,
			newer.Size, statement.Hash(root), older.Root)
	}
	return nil
}
