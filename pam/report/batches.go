package report

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// A batch combines routine reports of one grant, such as its sessions and sudo runs, that are saved at the same time.
// It has one file, one sequence number and one signature.
//
// A batch takes one queue slot for every slotBytes of its size. Batches are created only while the queue is less than
// three quarters full. So they never displace other reports, and the rules for a fuller queue (shares.go, capacity.go)
// apply only to single reports.

const (
	slotBytes = 4096
	// maxLead limits how much batching can reorder reports. A report that joins an earlier batch moves ahead of other
	// grants' reports, and may do so only if it is at most this much newer than the batch's first report.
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

// groupsOf groups reports into batches, in the order in which they will be numbered. A report never moves ahead of a
// non-routine report, or of an earlier report of its own grant or session.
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
// fit into the queue, it tries each half separately. A group of one is passed to writeOne.
//
// The "before" callback runs just before each part gets a sequence number. The "coming" argument is how many files are
// about to be written, so that their numbers can be reserved together. The caller holds filesMu.
func (o *outbox) writeGroup(g group, coming int, before func(group), writeOne func(statement.Report, int) error) error {
	if len(g.reports) == 1 {
		before(g)
		return writeOne(g.reports[0], coming)
	}

	batch, err := o.completed(batchOf(g.reports, o.clock.Now()))
	if err != nil {
		return err
	}
	batch.Sequence = 1 // a placeholder until the batch is known to be valid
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
			Account: r.Account, At: r.At, Why: r.Why, Command: r.Command, Anchor: r.Anchor})
	}
	return batch
}

// splitBatch turns the batch at the head of the queue into single reports, for brokers that cannot read the batch.
//
// The batch's last report takes over the batch's file. The earlier reports get new files at the end of the queue,
// marked so that they are sent first. This preserves their order and skips no sequence number.
func (o *outbox) splitBatch(name file) error {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	batch, err := o.read(string(name))
	if err != nil {
		return err
	}
	// Each numbers a batch's reports from 1. It yields 0 if the file holds a single report, which means that an earlier
	// split got as far as rewriting it. Then only the rename below is left to do.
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

// undoSplit cleans up after an interrupted splitBatch. If the batch's file was already rewritten, it finishes the
// split. Otherwise it removes the single reports written so far, so that they are not sent twice. That leaves a gap in
// the sequence numbers.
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
