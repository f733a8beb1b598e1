package report

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/spool"
)

// Brokers take a host's reports only with rising numbers, ten a second, and raise an alert at a gap. Urgent reports
// overtake the others all the same: the numbers stay in their order, and the reports move.
//
// Each file is named after the number that its report got when it was written. The report that is sent next is signed
// again with the lowest number that is still to be used. One that overtook leaves its file behind as a placeholder,
// because a later report has to use that number. So with P placeholders the next number is that of file P+1, and
// brokers see a gap exactly when a report was dropped or removed from the spool.
//
// A report whose answer was lost must be sent again before any other, with the same number. The same report and number
// give the same bytes, which brokers count once. That report is always known: it is the one marked as overtaking, or
// else the first.

// Marks in the name of a report's file, between its number and ".json".
const (
	markUrgent      = "-urgent"
	markKept        = "-kept"       // never dropped to make room
	markOvertaking  = "-overtaking" // it is being sent ahead of others
	markPlaceholder = "-sent"       // it was sent ahead of others
)

// isUrgent reports whether somebody waits for a report, or an alert comes from it.
func isUrgent(what statement.ReportWhat) bool {
	switch what {
	case statement.SessionOpened, statement.SessionClosed, statement.SessionRefused, statement.CommandRan,
		statement.HostPrivileges:
		return false
	default:
		return true
	}
}

// file is the name of a report's file.
type file string

func fileOf(report statement.Report) file {
	name := fmt.Sprintf("%016d", report.Sequence)
	if isUrgent(report.What) {
		name += markUrgent
	}
	if isKept(report.What) {
		name += markKept
	}
	return file(name + ".json")
}

func (f file) has(mark string) bool { return strings.Contains(string(f), mark) }

func (f file) with(mark string) file {
	return file(strings.TrimSuffix(string(f), ".json") + mark + ".json")
}

// number returns 0 for a file that is none of ours.
func (f file) number() uint64 {
	n, _ := strconv.ParseUint(string(f[:min(len(f), 16)]), 10, 64)
	return n
}

func (f file) isPlaceholder() bool { return f.has(markPlaceholder) }

// queue is the files in the spool, in the order of their numbers.
type queue struct {
	files        []file
	placeholders int
}

func (r *Reporter) readQueue() (queue, error) {
	r.files.Lock()
	defer r.files.Unlock()
	r.urgentWritten.Store(false)
	names, err := r.files.List(spool.ReportDir)
	var q queue
	for _, name := range names {
		if q.files = append(q.files, file(name)); file(name).isPlaceholder() {
			q.placeholders++
		}
	}
	return q, err
}

// leastOvertaken is how many reports must wait before an urgent one for it to overtake them. Fewer take about a second,
// and so the record of an ordinary day is in the order in which things happened.
const leastOvertaken = 10

// next returns the position of the report to send next. Another than the first is chosen only if mayOvertake.
func (q queue) next(mayOvertake bool) int {
	urgent := -1
	for i, f := range q.files {
		switch {
		case f.isPlaceholder():
		case f.has(markOvertaking):
			return i
		case mayOvertake && urgent < 0 && f.has(markUrgent):
			urgent = i
		}
	}
	if urgent-q.placeholders < leastOvertaken {
		return 0
	}
	return urgent
}

// Send submits every report in the spool to a broker: the urgent ones first, and each kind in order. It sets aside a
// report that the broker refuses, and stops at one that the broker cannot take now.
func (r *Reporter) Send(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	q, err := r.readQueue()
	for answered := false; err == nil && len(q.files) > 0; {
		switch {
		case r.urgentWritten.Load():
			q, err = r.readQueue()
		case q.files[0].isPlaceholder(): // its number has been used
			err = r.removeFile(q.files[0])
			q.files, q.placeholders = q.files[1:], q.placeholders-1
		default:
			err = r.sendNext(ctx, &q, q.next(answered), submit)
			if answered = true; errors.Is(err, errDropped) {
				q, err = r.readQueue()
			}
		}
	}
	return err
}

// errDropped means that makeRoom removed a report after the queue was read.
var errDropped = errors.New("the report was dropped meanwhile")

// sendNext sends the report at a position of the queue, and takes it out of the queue once a broker has answered.
func (r *Reporter) sendNext(ctx context.Context, q *queue, at int,
	submit func(context.Context, statement.Proof) error) error {
	name, number := q.files[at], q.files[q.placeholders].number()
	if at > 0 && !name.has(markOvertaking) {
		if err := r.rename(name, name.with(markOvertaking)); err != nil {
			return err
		}
		name = name.with(markOvertaking)
	}
	proof, err := r.signedAs(name, number)
	if errors.Is(err, fs.ErrNotExist) {
		return errDropped
	}
	if err == nil {
		err = submit(ctx, proof)
	}
	switch {
	case broker.KindOf(err) == broker.Unavailable || err != nil && ctx.Err() != nil:
		return err
	case err != nil:
		r.log.Warn("report not taken", "report", name, "error", err)
		q.files = slices.Delete(q.files, at, at+1)
		return r.setAside(name, err)
	case at > 0:
		q.files[at], q.placeholders = name.with(markPlaceholder), q.placeholders+1
		return r.rename(name, q.files[at])
	}
	q.files = q.files[1:]
	return r.removeFile(name)
}

// signedAs returns the report in a file, signed with a number.
func (r *Reporter) signedAs(name file, number uint64) (statement.Proof, error) {
	if name.number() == number {
		return r.files.ReadProof(spool.ReportDir, string(name))
	}
	report, err := r.Read(string(name))
	if err != nil {
		return statement.Proof{}, err
	}
	report.Sequence = number
	return statement.Sign(report, r.Signer)
}

// rename gives a file another mark, and returns when that is on disk.
func (r *Reporter) rename(from, to file) error {
	r.files.Lock()
	defer r.files.Unlock()
	err := os.Rename(r.files.Path(spool.ReportDir, string(from)), r.files.Path(spool.ReportDir, string(to)))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errDropped
	case err != nil:
		return err
	}
	return atomicfile.SyncDir(r.files.Path(spool.ReportDir))
}

func (r *Reporter) removeFile(name file) error {
	r.files.Lock()
	defer r.files.Unlock()
	if err := atomicfile.Remove(r.files.Path(spool.ReportDir, string(name))); err != nil {
		return err
	}
	r.Count = max(0, r.Count-1)
	return nil
}

// setAside keeps a report that a broker refused, up to MaxRefused.
func (r *Reporter) setAside(name file, refused error) error {
	r.files.Lock()
	aside, err := r.files.List(spool.AsideDir)
	if err == nil && len(aside) < r.MaxRefused {
		r.files.SetAside(refused, spool.ReportDir, string(name))
	}
	r.files.Unlock()
	return r.removeFile(name)
}
