package verifylog

import (
	"cmp"
	"iter"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Leaves is an audit log without tiles, as in a backup, with its signed checkpoint.
type Leaves struct {
	All        iter.Seq2[[]byte, error] // the leaves in order; an error ends the sequence
	Checkpoint []byte                   // the text of the checkpoint, with a broker's signature
	Before     []Seen                   // checkpoints of earlier audits; any beyond the last leaf are ignored
	Pinned     policy.Chain             // the policy chain that the auditor has verified
	Now        statement.Time           // the auditor's clock
	// The archive snapshot that replaces the events before the first leaf, or nil. Earlier audits' checkpoints (the
	// Before field) are ignored if they are older than this snapshot.
	From *carryover.Snapshot
}

// ValidLog describes an audit log that passed verification. It has the log's checkpoint, its Merkle tree, and the brokers'
// state after the last event. The caller may modify that state.
type ValidLog struct {
	Verified
	Signed logtree.Signed
	Tree   *tiles.Tree
	State  *fsm.State
}

// VerifyLeaves is like Verify, but builds the tree from the leaves and needs no tiles.
//
// The checkpoint may be signed by any broker in any policy revision. There are two policy histories, which must agree:
// the one in the log, and the auditor's own (e.Pinned). The brokers' keys come from the longer one.
//
// An error from e.All is returned unchanged, and a verification failure as a *tiles.Fault. A host's report that it saw
// a different log is not a failure here; see AuditLog.IgnoreHosts.
func VerifyLeaves(e Leaves) (ValidLog, error) {
	run, err := newVerification(e.From, e.Now, nil)
	if err != nil {
		return ValidLog{}, err
	}

	tree := tiles.TreeAfter(e.From.Edge(), nil)
	for leaf, err := range e.All {
		if err != nil {
			return ValidLog{}, err
		}
		run.take(tree.Size(), leaf, nil)
		if run.failed != nil {
			return ValidLog{}, run.failed
		}
		tree.Add(leaf)
	}

	run.end()
	state := run.replay.State()
	signed, wrong := openCheckpoint(e, state.Chain())
	if wrong == nil {
		withinSize := lists.Drop(e.Before, func(s Seen) bool { return s.Size > tree.Size() })
		wrong = cmp.Or(checkHead(tree, signed), run.checkEnd(AuditLog{Signed: signed, Pinned: e.Pinned}),
			run.result.checkBefore(tree, withinSize))
	}
	if wrong != nil {
		return ValidLog{}, wrong
	}

	run.findDisputes(tree)
	return ValidLog{run.result, signed, tree, state}, nil
}

// openCheckpoint verifies the checkpoint's signature. The brokers' keys come from either the policy history in the log
// itself, or the history that the auditor has already verified, whichever has more revisions.
func openCheckpoint(e Leaves, own policy.Chain) (logtree.Signed, *tiles.Fault) {
	longer := own
	if e.Pinned.Ref().Revision > own.Ref().Revision {
		longer = e.Pinned
	}
	if own.Ref().Revision == 0 || longer.Place(own.Ref()) == policy.Foreign ||
		longer.Deployment() != e.Pinned.Deployment() {
		return logtree.Signed{}, &tiles.Fault{Index: tiles.NoIndex, Why: "the audit log is empty or belongs to another " +
			"deployment"}
	}

	signed, err := OpenCheckpoint(longer, e.Checkpoint)
	if err != nil {
		return logtree.Signed{}, &tiles.Fault{Where: logtree.PathCheckpoint, Index: tiles.NoIndex, Why: err.Error(), Err: err}
	}
	return signed, nil
}

// OpenCheckpoint verifies a signed checkpoint under the newest policy that lists its signer's key.
func OpenCheckpoint(chain policy.Chain, text []byte) (logtree.Signed, error) {
	var first error
	for doc := range chain.Versions(1, policy.TopicBrokers) {
		signed, err := logtree.Open(text, chain.Deployment(), doc.LogKeys())
		if err == nil {
			return signed, nil
		}
		if first == nil {
			first = err
		}
	}
	return logtree.Signed{}, first
}

// checkHead compares the leaves with the signed head.
func checkHead(tree *tiles.Tree, signed logtree.Signed) *tiles.Fault {
	own, _ := tree.Head(tree.Size())
	if own == signed.LogHead {
		return nil
	}
	return &tiles.Fault{Where: logtree.PathCheckpoint, Index: tiles.NoIndex, Err: logtree.ErrForged,
		Why: "the checkpoint does not match these events: some were removed, added or altered"}
}

// Missing takes the checkpoints of earlier audits, and returns those that cover events which this log does not have. It
// leaves out a checkpoint if a restore from backup explains the difference.
func (w ValidLog) Missing(before []Seen) []Seen {
	var lacking []Seen
	for _, seen := range before {
		if w.checkBefore(w.Tree, []Seen{seen}) != nil {
			lacking = append(lacking, seen)
		}
	}
	return lacking
}
