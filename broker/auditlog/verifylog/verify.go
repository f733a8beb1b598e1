package verifylog

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// AuditLog is the input to Verify: one broker's audit log, and the data to compare it with.
type AuditLog struct {
	Source logtree.Source
	Signed logtree.Signed   // this broker's checkpoint
	Others []logtree.Signed // other brokers' checkpoints, with which the log must agree
	Before []Seen           // checkpoints of earlier audits; the log must agree with them unless a restore explains why not
	Pinned policy.Chain     // the policy chain that the auditor has verified; the log's chain must agree
	Now    statement.Time

	// From is the archive snapshot at which verification begins, or nil to begin at the first event. Earlier events are
	// trusted, so the caller must have checked the snapshot against an operator's signature, or built it from a
	// verified log.
	From *carryover.Snapshot

	// Earlier is the result of verifying another copy of the log, such as another broker's. If that copy passed and has
	// the same root hash, the events are not replayed again.
	Earlier Verified

	// IgnoreHosts makes Verify ignore the result of Verified.CheckHosts, so that a host's report cannot prevent a
	// backup or an archive. The caller may run that check itself.
	IgnoreHosts bool
}

// Seen is a checkpoint that an earlier audit verified, and its epoch.
type Seen struct {
	logtree.Signed
	Epoch uint64 // 0 before the first restore
}

// Restored describes a restore from backup that appears in the audit log.
type Restored struct {
	Index  uint64           `json:"index"`
	Epoch  uint64           `json:"epoch"`
	Person statement.Person `json:"person"`
	Why    string           `json:"why"`
	// Despite is set if the operator made the restore although events may be lost. It says where the backup ends, and
	// why later events may be lost. It is "" if the restore lost nothing.
	Despite string `json:"despite"`

	body statement.Restore
}

// Verified is the result of a verification. After a fault, it describes the log up to that point.
type Verified struct {
	Counts
	Chain      policy.Chain   `json:"-"`
	Last       statement.Time `json:"-"`    // the timestamp of the newest event
	Complaints []Complaint    `json:"told"` // hosts' complaints about a broker's audit log
	Disputes   []claim        `json:"-"`    // tree heads that hosts say they were shown, but that contradict this log
	Epochs     []Restored     `json:"epochs"`
	Epoch      uint64         `json:"-"` // the log's latest epoch
	Failed     uint64         `json:"-"` // the index of the first event that failed, or tiles.NoIndex

	// The state of the verification, if it succeeded. It saves replaying an identical copy of the log; see
	// AuditLog.Earlier.
	validLog *verification
	head     statement.LogHead
}

// Complaint is a host's report that it refused a broker's audit log. The claim is unverified.
type Complaint struct {
	Index uint64             `json:"index"`
	Host  statement.HostName `json:"host"`
	Why   string             `json:"why"`
}

// Event is one event as it was read. The embedded event may be nil when it does not decode.
type Event struct {
	Index uint64
	event.Event
	Chain policy.Chain // the policy in force at the time of the event
	// One state machine command can log several events, and Last is set for the last of them. An archive snapshot may
	// be taken only after such an event. Last is never set once verification has failed.
	Last bool

	Failed bool // this event or an earlier one failed verification
}

// claim is a tree head that a host says a broker showed it.
type claim struct {
	index uint64
	host  statement.HostName
	head  statement.LogHead
	epoch uint64
}

// verification is one run of Verify.
type verification struct {
	replay *Replay
	claims []claim
	result Verified
	failed *tiles.Fault
	each   func(Event)
}

// newVerification prepares to verify the events after an archive snapshot, or all events if the snapshot is nil.
//
// It loads the events about past restores from the snapshot. Even an archived restore can explain why the log disagrees
// with a checkpoint that a host or an auditor once saw.
func newVerification(from *carryover.Snapshot, now statement.Time, each func(Event)) (run *verification, err error) {
	run = &verification{each: each, result: Verified{Failed: tiles.NoIndex}}
	if run.replay, err = NewReplayAfter(from, now); err != nil {
		return run, err
	}

	for _, kept := range from.Kept() {
		if event.MayBeKind(kept.Leaf, "EpochBegun") {
			e, err := event.Decode(kept.Leaf)
			if begun, is := e.(*event.EpochBegun); is {
				run.addRestore(kept.Index, begun, err)
			}
		}
	}
	return run, nil
}

// Verify verifies a whole audit log, and returns the first problem as a *tiles.Fault.
//
// It first checks that the events and tiles match the checkpoint. It then checks that each event follows from the
// signed messages, and that the resulting state is the one in the checkpoint. Finally, it compares the log with the
// checkpoints of other brokers, earlier audits and hosts.
//
// The callback may be nil. It gets every event that decodes, in order, before the log as a whole is known to be valid.
func Verify(r AuditLog, each func(Event)) (Verified, error) {
	run, err := newVerification(r.From, r.Now, each)
	if err != nil {
		return run.result, err
	}

	var tree *tiles.Tree
	if r.Earlier.validLog != nil && r.Earlier.head == r.Signed.LogHead && each == nil {
		run = r.Earlier.validLog
		tree, err = readInSteps(r, step, func(uint64, []byte) {}, run.forgetClaims)
	} else {
		tree, err = run.takeAll(r)
	}

	run.end()
	if err != nil {
		return run.result, err
	}
	if run.failed != nil {
		return run.result, run.failed
	}

	if wrong := cmp.Or(run.checkEnd(r), checkOthers(tree, r.Others), run.result.checkBefore(tree, r.Before)); wrong != nil {
		return run.result, wrong
	}
	run.findDisputes(tree)
	if err := run.result.CheckHosts(); err != nil && !r.IgnoreHosts {
		return run.result, err
	}

	result := run.result
	result.validLog = run
	result.head = r.Signed.LogHead
	return result, nil
}

// end stores the results of the replay.
func (run *verification) end() {
	state := run.replay.State()
	run.result.Counts = run.replay.Counts()
	run.result.Chain = state.Chain()
	run.result.Last = state.Now()
	run.result.Epoch = state.Epoch().Number
}

// takeAll reads the audit log and replays its events. Meanwhile, the signatures of the next events are verified.
func (run *verification) takeAll(r AuditLog) (tree *tiles.Tree, err error) {
	var waiting [][]byte // the leaves that have been read, but not yet replayed
	events := func(yield func(event.Event) bool) {
		tree, err = readInSteps(r, step, func(_ uint64, leaf []byte) {
			// Copy the leaf, which would otherwise keep its whole bundle in memory while the next is read.
			waiting = append(waiting, bytes.Clone(leaf))

			// Decode only small signed events now. The replay rarely needs to decode an unsigned event, and a large one
			// is a policy, which would only take up memory while it waits.
			var e event.Event
			if len(leaf) < 2*statement.MaxPayload && bytes.Contains(leaf, []byte(`"proof":{`)) {
				e, _ = event.Decode(leaf) // the replay reports any error when it reaches this event
			}
			yield(e) // always true, because the loop below never ends early
		}, run.forgetClaims)
	}

	index := r.From.Edge().Size
	for e := range event.VerifyAhead(events, func(event.Event) bool { return true }) {
		run.take(index, waiting[0], e)
		waiting = slices.Delete(waiting, 0, 1)
		index++
	}
	return tree, err
}

// take replays one event. After the first fault, events are only decoded and passed to the callback.
func (run *verification) take(index uint64, leaf []byte, e event.Event) {
	if run.failed != nil {
		if e, err := event.Decode(leaf); err == nil {
			run.show(index, e)
		}
		return
	}

	e, err := run.replay.takeDecoded(leaf, e)
	if err != nil {
		run.failed = &tiles.Fault{Index: index, Why: err.Error(), Err: err}
		run.result.Failed = index
	}
	if e == nil {
		return
	}

	run.show(index, e)
	switch e := e.(type) {
	case *event.HostReported:
		run.addReport(index, e, err)
	case *event.EpochBegun:
		run.addRestore(index, e, err)
	}
}

func (run *verification) show(index uint64, e event.Event) {
	if run.each != nil {
		run.each(Event{Index: index, Event: e, Chain: run.replay.State().Chain(),
			Last: run.failed == nil && run.replay.Done() == nil, Failed: run.failed != nil})
	}
}

// addRestore adds a restore to the result, unless its event failed verification.
func (run *verification) addRestore(index uint64, e *event.EpochBegun, wrong error) {
	var body statement.Restore
	if err := statement.DecodeStrict(e.Proof.Payload, &body); err != nil || wrong != nil {
		return
	}
	run.result.Epochs = append(run.result.Epochs, Restored{index, body.Epoch, body.Person, body.Why, body.DespiteText(), body})
}

// excused reports whether a restore explains why the audit log disagrees with a tree head from the given epoch.
func (v Verified) excused(epoch uint64, head statement.LogHead) bool {
	return slices.ContainsFunc(v.Epochs, func(r Restored) bool { return r.body.Excuses(epoch, head.Size) })
}

// addReport collects what a host reports about the audit log itself: a complaint, or the tree head that it saw.
func (run *verification) addReport(index uint64, e *event.HostReported, wrong error) {
	report, _, err := statement.OpenAs[statement.Report](e.Proof) // finds the decoded report in the cache
	if err != nil || wrong != nil {
		return // the replay has already reported the problem
	}
	if report.What == statement.LogRefused {
		run.result.Complaints = append(run.result.Complaints, Complaint{index, e.Host, report.Why})
	}
	if report.Log.Size > 0 {
		// Cap the reported epoch at the current one. A mismatch with the host's tree head is excused only by a restore
		// after that epoch. So a host that named a future epoch could make verification keep failing, even after a
		// restore.
		epoch := min(report.Epoch, run.replay.State().Epoch().Number)
		run.claims = append(run.claims, claim{index, e.Host, report.Log, epoch})
	}
}

// checkEnd checks the final state against the checkpoint and the auditor's policy chain.
func (run *verification) checkEnd(r AuditLog) *tiles.Fault {
	state := run.replay.State()
	if err := run.replay.Done(); err != nil {
		return &tiles.Fault{Index: state.Index(), Why: err.Error(), Err: err}
	}
	if future := run.replay.future; future != nil {
		run.result.Failed = future.Index
		return future
	}

	if r.Signed.Size > 0 && state.Digest() != r.Signed.State {
		return &tiles.Fault{Where: logtree.PathCheckpoint, Index: tiles.NoIndex,
			Why: fmt.Sprintf("broker %s signed state %s, but the events lead to state %s: the broker's state does "+
				"not match its own audit log",
				r.Signed.Broker, r.Signed.State, state.Digest())}
	}

	own := state.Chain().Ref()
	pinned := r.Pinned.Ref()
	if (r.Signed.Size > 0 && r.Pinned.Place(own) == policy.Foreign) || state.Chain().Place(pinned) == policy.Foreign {
		return &tiles.Fault{Index: tiles.NoIndex,
			Why: fmt.Sprintf("the policy in this audit log (revision %d) is not the one that you pinned (revision %d)",
				own.Revision, pinned.Revision)}
	}
	return nil
}

// checkOthers checks that the tree agrees with other checkpoints.
func checkOthers(tree *tiles.Tree, others []logtree.Signed) *tiles.Fault {
	for _, other := range others {
		own, reaches := tree.Head(other.Size)
		switch {
		case !tree.Covers(other.Size):
		case !reaches && other.Size <= tree.Size():
			return &tiles.Fault{Where: logtree.PathCheckpoint, Index: tiles.NoIndex, Why: fmt.Sprintf(
				"broker %s signed an audit log of %d events, but the tiles for that part of the tree are missing or "+
					"were changed",
				other.Broker, other.Size)}
		case !reaches:
			return &tiles.Fault{Where: logtree.PathCheckpoint, Index: tree.Size(), Err: logtree.ErrShrunk,
				Why: fmt.Sprintf("the audit log was truncated: it ends here, but broker %s signed a checkpoint of %d events",
					other.Broker, other.Size)}
		case other.Size > 0 && own.Root != other.Root:
			return &tiles.Fault{Where: logtree.PathCheckpoint, Index: tiles.NoIndex, Err: logtree.ErrForked,
				Why: fmt.Sprintf("one of the first %d events was changed: broker %s signed root %s, but the events "+
					"have root %s: the audit log was forked or rewritten",
					other.Size, other.Broker, other.Root, own.Root)}
		}
	}
	return nil
}

// checkBefore checks that the tree agrees with the checkpoints of earlier audits.
func (v Verified) checkBefore(tree *tiles.Tree, before []Seen) *tiles.Fault {
	for _, seen := range before {
		if wrong := checkOthers(tree, []logtree.Signed{seen.Signed}); wrong != nil && !v.excused(seen.Epoch, seen.LogHead) {
			return wrong
		}
	}
	return nil
}

// findDisputes compares the tree heads that hosts reported with the complete tree, and stores the mismatches in the
// result.
func (run *verification) findDisputes(tree *tiles.Tree) {
	run.forgetClaims(tree)
	run.claims = slices.DeleteFunc(run.claims, func(c claim) bool { return !tree.Covers(c.head.Size) })
	run.result.Disputes = run.claims
}

// CheckHosts returns a *tiles.Fault if a host reports that it was shown a different audit log, and no restore from
// backup explains the difference.
//
// The restore may be logged after the host's report. When brokers are rolled back to a disk snapshot, hosts first
// report the difference, and only then does an operator make the restore.
func (v Verified) CheckHosts() error {
	for _, c := range v.Disputes {
		if v.excused(c.epoch, c.head) {
			continue
		}
		return &tiles.Fault{Index: c.index, Err: logtree.ErrForked,
			Why: fmt.Sprintf("host %s was shown an audit log of %d events with root %s, which contradicts this one: "+
				"either a broker showed it a different log, or the host's report is false",
				c.host, c.head.Size, c.head.Root)}
	}
	return nil
}

// CheckHostsWithin is like CheckHosts, but for a backup that is about to be restored. It accepts that hosts have seen
// events that are newer than the backup, because the coming restore will explain why those events are gone.
func (v Verified) CheckHostsWithin(end statement.BackupEnd) error {
	v.Disputes = lists.Drop(v.Disputes, func(c claim) bool { return end.Lacks(c.epoch, c.head.Size) })
	return v.CheckHosts()
}
