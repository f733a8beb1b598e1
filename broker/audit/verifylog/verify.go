package verifylog

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Record is one broker's record under audit.
type Record struct {
	Source audit.Source
	Signed audit.Signed   // its checkpoint
	Others []audit.Signed // checkpoints of other brokers, with which the record must agree
	Before []Seen         // checkpoints of earlier audits: the same, except for what a restore leaves out with a reason
	Pinned policy.Chain   // the policy chain that the auditor has verified; the record's must be the same
	Now    statement.Time

	// From is where the verification begins; nil: at the first event. The events before are taken as sound. The caller
	// has compared it with what an operator signed, or has made it from a verified record.
	From *carryover.Carryover

	// Earlier is the result for another copy. If that is sound and has the same root, its replay serves this one too.
	Earlier Verified

	// IgnoreHosts leaves Verified.CheckHosts to the caller. No host may prevent a backup or an archive.
	IgnoreHosts bool
}

// Seen is a checkpoint that an earlier audit found sound, and its epoch.
type Seen struct {
	audit.Signed
	Epoch uint64 // 0: before the first restore
}

// Restored is one restore in a record.
type Restored struct {
	Index  uint64           `json:"index"`
	Epoch  uint64           `json:"epoch"`
	Person statement.Person `json:"person"`
	Why    string           `json:"why"`
	// where its backup ends, and why it may leave out more; "" when it leaves out nothing
	Despite string `json:"despite"`

	body statement.Restore
}

// Verified is the result of a verification, as far as the record is sound.
type Verified struct {
	Counts
	Chain      policy.Chain   `json:"-"`
	Last       statement.Time `json:"-"`    // when the newest event happened, as it says
	Complaints []Complaint    `json:"told"` // complaints of hosts about a broker's record
	Disputes   []claim        `json:"-"`    // the heads that hosts report and that contradict this audit log
	Epochs     []Restored     `json:"epochs"`
	Epoch      uint64         `json:"-"` // the newest
	Failed     uint64         `json:"-"` // the first event that is not sound; tiles.NoIndex when all are

	sound *verification // nil after a fault
	head  statement.LogHead
}

// Complaint is a host's complaint about a broker's record. Nobody else confirms it.
type Complaint struct {
	Index uint64             `json:"index"`
	Host  statement.HostName `json:"host"`
	Why   string             `json:"why"`
}

// Event is one event as it was read. The embedded event may be nil when it does not decode.
type Event struct {
	Index uint64
	event.Event
	Chain policy.Chain // in force when it happened
	Last  bool         // of the events that follow from one command: a carryover can stand behind it. Never after a fault.

	Unsound bool // it is the first event that does not follow from those before it, or a later one
}

// claim is a head that a host reports it was shown.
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

// newVerification begins behind a carryover, whose restores still excuse what they left out.
func newVerification(from *carryover.Carryover, now statement.Time, each func(Event)) (run *verification, err error) {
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

// Verify reads a whole record and returns the first fault, as a *tiles.Fault. It checks leaves, tiles and checkpoint
// first, then that each event follows from the signed statements, then the signed state, then what others signed or
// were shown. each may be nil; it gets every event that decodes, in order, before the record is verified as a whole.
func Verify(r Record, each func(Event)) (Verified, error) {
	run, err := newVerification(r.From, r.Now, each)
	if err != nil {
		return run.result, err
	}
	ahead := readAhead{take: run.take}
	take := ahead.add
	if r.Earlier.sound != nil && r.Earlier.head == r.Signed.LogHead && each == nil {
		run = r.Earlier.sound
		take = func(uint64, []byte) {}
	}
	tree, err := readInSteps(r, step, take, run.forgetClaims)
	ahead.advance(0)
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
	result.sound = run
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

// take replays one event. After the first fault the rest is only passed on.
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
			Last: run.failed == nil && run.replay.Done() == nil, Unsound: run.failed != nil})
	}
}

// addRestore stores a restore.
func (run *verification) addRestore(index uint64, e *event.EpochBegun, wrong error) {
	var body statement.Restore
	if err := statement.DecodeStrict(e.Proof.Payload, &body); err != nil || wrong != nil {
		return
	}
	run.result.Epochs = append(run.result.Epochs, Restored{index, body.Epoch, body.Person, body.Why, body.DespiteText(), body})
}

// excused reports whether a restore says why the audit log need not agree with a head of an epoch.
func (v Verified) excused(epoch uint64, head statement.LogHead) bool {
	return slices.ContainsFunc(v.Epochs, func(r Restored) bool { return r.body.Excuses(epoch, head.Size) })
}

// addReport stores what a host reports about the record itself.
func (run *verification) addReport(index uint64, e *event.HostReported, wrong error) {
	var report statement.Report
	if err := statement.DecodeStrict(e.Proof.Payload, &report); err != nil || wrong != nil {
		return // Decide has opened it
	}
	if report.What == statement.LogRefused {
		run.result.Complaints = append(run.result.Complaints, Complaint{index, e.Host, report.Why})
	}
	if report.Log.Size > 0 {
		epoch := min(report.Epoch, run.replay.State().Epoch().Number) // or a host could name one that no restore excuses
		run.claims = append(run.claims, claim{index, e.Host, report.Log, epoch})
	}
}

// checkEnd checks the final state against the checkpoint and the auditor's policy chain.
func (run *verification) checkEnd(r Record) *tiles.Fault {
	state := run.replay.State()
	if err := run.replay.Done(); err != nil {
		return &tiles.Fault{Index: state.Index(), Why: err.Error(), Err: err}
	}
	if future := run.replay.future; future != nil {
		run.result.Failed = future.Index
		return future
	}
	if r.Signed.Size > 0 && state.Digest() != r.Signed.State {
		return &tiles.Fault{Where: audit.PathCheckpoint, Index: tiles.NoIndex,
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
func checkOthers(tree *tiles.Tree, others []audit.Signed) *tiles.Fault {
	for _, other := range others {
		own, reaches := tree.Head(other.Size)
		switch {
		case !tree.Covers(other.Size):
		case !reaches && other.Size <= tree.Size():
			return &tiles.Fault{Where: audit.PathCheckpoint, Index: tiles.NoIndex, Why: fmt.Sprintf(
				"broker %s signed an audit log of %d events, but the tiles for that part of the tree are missing or "+
					"were changed",
				other.Broker, other.Size)}
		case !reaches:
			return &tiles.Fault{Where: audit.PathCheckpoint, Index: tree.Size(), Err: audit.ErrShrunk,
				Why: fmt.Sprintf("the audit log was truncated: it ends here, but broker %s signed a checkpoint of %d events",
					other.Broker, other.Size)}
		case other.Size > 0 && own.Root != other.Root:
			return &tiles.Fault{Where: audit.PathCheckpoint, Index: tiles.NoIndex, Err: audit.ErrForked,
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
		if wrong := checkOthers(tree, []audit.Signed{seen.Signed}); wrong != nil && !v.excused(seen.Epoch, seen.LogHead) {
			return wrong
		}
	}
	return nil
}

// findDisputes keeps the claims that the whole tree contradicts.
func (run *verification) findDisputes(tree *tiles.Tree) {
	run.forgetClaims(tree)
	run.claims = slices.DeleteFunc(run.claims, func(c claim) bool { return !tree.Covers(c.head.Size) })
	run.result.Disputes = run.claims
}

// CheckHosts returns a *tiles.Fault if a host reports that it was shown a different audit log, and no restore explains
// that. The restore may follow the report, as it does when brokers have gone back to a snapshot.
func (v Verified) CheckHosts() error {
	for _, c := range v.Disputes {
		if v.excused(c.epoch, c.head) {
			continue
		}
		return &tiles.Fault{Index: c.index, Err: audit.ErrForked,
			Why: fmt.Sprintf("host %s was shown an audit log of %d events with root %s, which contradicts this one: "+
				"either a broker showed it a different log, or the host's report is false",
				c.host, c.head.Size, c.head.Root)}
	}
	return nil
}

// CheckHostsWithin is CheckHosts without the heads beyond the end of a backup, which any restore of it explains.
func (v Verified) CheckHostsWithin(end statement.BackupEnd) error {
	v.Disputes = slices.DeleteFunc(slices.Clone(v.Disputes), func(c claim) bool { return end.Lacks(c.epoch, c.head.Size) })
	return v.CheckHosts()
}
