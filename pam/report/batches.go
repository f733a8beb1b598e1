package report

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Routine reports of one grant that are saved together become one batch: one file, one number and one signature. A
// batch takes a slot in the spool for each slotBytes of it, and only in the three quarters that anybody may use. So
// it displaces nothing, and what shares.go and capacity.go say of the last quarter holds for single reports.

const (
	batchRules = 6 // from this version of the rules on, brokers take batches
	slotBytes  = 4096
	// maxLead is how much later than the first of its batch a report may have happened that passes those of other
	// grants. Readers take a report from a minute after a grant's end to show that all of that grant has come.
	maxLead statement.Seconds = 20
)

// group is reports that are saved as one. indexes are their places among all that were grouped.
type group struct {
	reports []statement.Report
	indexes []int
}

// groupsOf returns the groups in the order in which they are numbered. No report passes one that is not routine, or an
// earlier one of its grant or session.
func (o *outbox) groupsOf(reports []statement.Report) (groups []group) {
	mayBatch := o.host.BrokerRules() >= batchRules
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
		groups[at].reports, groups[at].indexes = append(groups[at].reports, r), append(groups[at].indexes, i)
		if isRoutine {
			ofGrant[r.Grant] = at
			ofSession[r.Session] = at
		} else {
			clear(ofGrant)
		}
	}
	return groups
}

// writeGroup saves a group as one batch. One that is too large, or has a report that cannot be signed, is halved until
// that report is alone. What finds no room as a batch goes to writeOne. before is called with each part that is about to
// take a number. coming is as for write, and the caller holds filesMu.
func (o *outbox) writeGroup(g group, coming int, before func(group), writeOne func(statement.Report, int) error) error {
	if len(g.reports) == 1 {
		before(g)
		return writeOne(g.reports[0], coming)
	}
	batch, err := o.completed(batchOf(g.reports, o.clock.Now()))
	if err != nil {
		return err
	}
	batch.Sequence = 1 // it gets its number once it is known to be sound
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

// splitBatch turns the first file of the spool, a batch that brokers cannot read, into single reports. Its last report
// stays in the file. The others get files at the end of the spool, and are sent before it as if they overtook it: so
// the order stays, and no number is left out.
func (o *outbox) splitBatch(name file) error {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	batch, err := o.read(string(name))
	if err != nil {
		return err
	}
	for position, r := range batch.Each() { // a file that an interrupted split has replaced yields position 0
		switch {
		case position == 0:
		case position < len(batch.Batch):
			err = o.write(r, len(batch.Batch)-position, name.partMark())
		default:
			o.spool.Sync(storage.ReportDir)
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

// undoSplit removes what an interrupted splitBatch has written, if the batch is still whole. That leaves a gap, and
// nothing is sent twice.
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

// hasInterruptedSplit reports whether the first file is named as a batch although parts of it have files.
func (l listing) hasInterruptedSplit() bool {
	mark := l.files[0].partMark()
	return l.files[0].has(markBatch) && slices.ContainsFunc(l.files, func(f file) bool { return f.has(mark) })
}
