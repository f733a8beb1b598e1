package report

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// A batch combines routine reports of one grant, such as its sessions and sudo runs, if they are saved at the same
// time. The whole batch needs only one file, one sequence number and one signature.
//
// The queue's capacity is measured in slots. A single report takes one slot, and a batch takes one for every slotBytes
// of its size. Batches are created only while the queue is less than three quarters full, so they never displace other
// reports. The rules for a fuller queue (shares.go, capacity.go) therefore apply only to single reports.

const (
	slotBytes = 4096
	// maxLead limits how much batching can reorder reports. When a report is added to an earlier batch, it overtakes
	// the reports of other grants that came in between. That is allowed only if the report is at most maxLead seconds
	// newer than the batch's first report.
	//
	// The limit must stay well below a minute. Readers of the audit log assume that a grant's reports are complete once
	// they see any report dated a minute after the grant's end.
	maxLead statement.Seconds = 20
)

// group is a list of reports that are saved as one file. indexes are their positions in the input of groupsOf.
type group struct {
	reports []statement.Report
	indexes []int
}

// groupsOf divides reports into groups that can each be saved as one batch, and returns the groups in the order in
// which to number them.
//
// Adding a report to an earlier group changes the order of the reports. But a report never overtakes one that cannot be
// batched, or an earlier report of the same grant or session.
func (o *outbox) groupsOf(reports []statement.Report) (groups []group) {
	mayBatch := o.host.BrokerRules() >= feature.ReportBatches
	ofGrant := map[string]int{}
	ofSession := map[string]int{}
	for i, r := range reports {
		isRoutine := mayBatch && r.What.IsRoutine() && r.Grant != ""
		at, isOpen := ofGrant[r.Grant]
		if !isRoutine || !isOpen || at < ofSession[r.Session] || len(groups[at].reports) == statement.MaxBatch ||
			(at < len(groups)-1 && r.At > groups[at].reports[0].At.Add(maxLead)) {
			at = len(groups)
			groups = append(groups, group{})
		}

		groups[at].reports = append(groups[at].reports, r)
		groups[at].indexes = append(groups[at].indexes, i)
		if isRoutine {
			ofGrant[r.Grant] = at
			ofSession[r.Session] = at
		} else {
			clear(ofGrant)
		}
	}
	return groups
}

// writeGroup saves a group of reports as one batch. If the batch is too large, contains an invalid report or does not
// fit into the queue, it splits the group in half and calls itself for each half. A single report is saved with
// writeOne.
//
// It calls the "before" callback just before each batch or single report gets its sequence number. In "coming", pass
// the number of files that are about to be written, so that one disk write can reserve sequence numbers for all of
// them. The caller holds filesMu.
func (o *outbox) writeGroup(g group, coming int, before func(group), writeOne func(statement.Report, int) error) error {
	if len(g.reports) == 1 {
		before(g)
		return writeOne(g.reports[0], coming)
	}

	batch, err := o.completed(batchOf(g.reports, o.clock.Now()))
	if err != nil {
		return err
	}
	batch.Sequence = 1 // use a dummy number for this trial encoding; o.write assigns the real one
	payload, err := statement.Encode(batch)
	size := len(payload) + len("9007199254740991")
	if err != nil || size > statement.MaxPayload || o.count+slotsFor(size) > o.maxWaiting*3/4 {
		half := len(g.reports) / 2
		return errors.Join(o.writeGroup(group{g.reports[:half], g.indexes[:half]}, coming+1, before, writeOne),
			o.writeGroup(group{g.reports[half:], g.indexes[half:]}, coming, before, writeOne))
	}

	before(g)
	return o.write(batch, coming, fmt.Sprintf("%s%d", markBatch, slotsFor(size)))
}

func slotsFor(size int) int { return 1 + size/slotBytes }

func batchOf(reports []statement.Report, now statement.Time) statement.Report {
	batch := statement.Report{What: statement.ReportsBatched, Grant: reports[0].Grant, Service: "pim-hostd"}
	for _, r := range reports {
		r = tidied(r, now)
		batch.At = max(batch.At, r.At)
		batch.Batch = append(batch.Batch, statement.Routine{What: r.What, Session: r.Session, Service: r.Service,
			Account: r.Account, At: r.At, Why: r.Why, Command: r.Command, Anchor: r.Anchor, Extra: r.Extra})
	}
	return batch
}

// splitBatch replaces the batch at the head of the queue with its individual reports. This is needed if the brokers
// cannot read the batch.
//
// The batch's file is overwritten with the batch's last report, so that its sequence number is not skipped. The other
// reports get new files at the end of the queue. Those are named with markPart, so they are sent first and the original
// order is preserved.
func (o *outbox) splitBatch(name file) error {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	batch, err := o.read(string(name))
	if err != nil {
		return err
	}
	// The positions in a batch start at 1. Position 0 means that the file holds a single report, because an interrupted
	// split has already overwritten it. In that case, only the rename below is left to do.
	for position, r := range batch.Each() {
		switch {
		case position == 0:
		case position < len(batch.Batch):
			err = o.write(r, len(batch.Batch)-position, name.partMark())
		default:
			o.agentDir.Sync(storage.ReportDir)
			err = o.writeSigned(name, r)
		}
		if err != nil {
			return err
		}
	}

	single := file(fmt.Sprintf("%016d%s.json", name.number(), markKept))
	if err := o.renameLocked(name, single); err != nil {
		return err
	}
	o.count -= name.slots() - 1
	return nil
}

// undoSplit cleans up after splitBatch was interrupted. If the batch's file has already been overwritten with its last
// report, undoSplit finishes the split. Otherwise the batch is still complete, so undoSplit deletes the individual
// reports written so far, which would be duplicates. Deleting them leaves a gap in the sequence numbers.
func (o *outbox) undoSplit(l listing) error {
	name := l.files[0]
	report, err := o.read(string(name))
	if err == nil && report.What != statement.ReportsBatched {
		return o.splitBatch(name)
	}
	for _, part := range l.files {
		if part.has(name.partMark()) {
			o.removeFile(part)
		}
	}
	return nil
}

// hasInterruptedSplit reports whether splitBatch was interrupted: the first file is still named as a batch, but files
// for its parts exist.
func (l listing) hasInterruptedSplit() bool {
	mark := l.files[0].partMark()
	return l.files[0].has(markBatch) && slices.ContainsFunc(l.files, func(f file) bool { return f.has(mark) })
}
