package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Brokers accept ten reports a second from a host. They require increasing sequence numbers, and raise an alert if a
// number is missing. To let urgent reports overtake a backlog, a report gets its final number only when it is sent.
//
// Each file is named after the provisional number that its report got when it was saved. When a report is sent, it is
// signed again with the lowest number that has not been sent yet. For example, if files 5, 6 and 7 are waiting and 7 is
// urgent, then 7 is sent as 5, 5 as 6, and 6 as 7.
//
// File 7 stays in the queue as a placeholder until the number 7 has been sent. So if there are P placeholders, the next
// number to send is the one in the name of file P+1 in the queue. Brokers see a gap only if a report was really
// dropped, or its file removed.
//
// If a broker's answer is lost, that report must be resent before any other, with the same number. The bytes are then
// identical, so brokers recognise the duplicate. We always know which report to resend. It is the summary in
// sums.Sending if there is one, otherwise the file marked as overtaking, and otherwise the first file.
//
// Readers of the audit log assume that a grant's reports are complete once they see its end or any later report. So an
// overtaking report carries a mark that says it is out of order. If it reports the end of a grant, that end is reported
// a second time, after all waiting reports.

// Suffixes in the name of a report's file, which record its properties. An example is 0000000000000007-urgent.json.
const (
	markUrgent      = "-urgent"
	markEnd         = "-end"        // the end of a grant, or of a break-glass or console session
	markKept        = "-kept"       // the report is never dropped when the queue is full
	markBatch       = "-batch"      // a batch; followed by how much of the queue's capacity it uses, as in -batch3
	markPart        = "-part"       // followed by the number of the batch that the report was split from
	markOvertaking  = "-overtaking" // the report is being sent ahead of earlier reports
	markPlaceholder = "-sent"       // the report was sent early; the file remains only to reserve its number
)

// isUrgent reports whether a user is waiting for a report, or it raises an alert.
func isUrgent(report statement.Report) bool {
	switch report.What {
	case statement.SessionOpened, statement.SessionClosed, statement.SessionRefused, statement.CommandRan,
		statement.HostPrivileges, statement.SessionRecorded, statement.ReportsBatched:
		return false
	default:
		return !report.IsCaughtUp()
	}
}

// file is the name of a report's file.
type file string

func fileOf(report statement.Report) file {
	name := fmt.Sprintf("%016d", report.Sequence)
	if isUrgent(report) {
		name += markUrgent
	}
	if report.What == statement.GrantEnded || report.What == statement.HostLeft {
		name += markEnd
	}
	for _, r := range report.Each() {
		if isKept(r.What) {
			name += markKept
			break
		}
	}
	return file(name + ".json")
}

func (f file) has(mark string) bool { return strings.Contains(string(f), mark) }

func (f file) with(mark string) file {
	return file(strings.TrimSuffix(string(f), ".json") + mark + ".json")
}

// number returns the sequence number in the file's name, or 0 if there is none.
func (f file) number() uint64 {
	if len(f) < 16 {
		return 0
	}
	n, _ := strconv.ParseUint(string(f[:16]), 10, 64)
	return n
}

func (f file) numbered(number uint64) file { return file(fmt.Sprintf("%016d%s", number, f[16:])) }

func (f file) isPlaceholder() bool { return f.has(markPlaceholder) }

func (f file) partMark() string { return fmt.Sprintf("%s%016d", markPart, f.number()) }

// slots returns how much a file counts towards the queue's limit. A single report counts as 1, and a batch has its
// count in the file name.
func (f file) slots() int {
	slots := 1
	if _, rest, isBatch := strings.Cut(string(f), markBatch); isBatch {
		_, _ = fmt.Sscanf(rest, "%d", &slots) // if the number is missing, slots stays 1
	}
	return slots
}

func slotsOf(names []string) (slots int) {
	for _, name := range names {
		slots += file(name).slots()
	}
	return slots
}

// listing holds the names of the queued report files, ordered by number.
type listing struct {
	files        []file
	placeholders int
	last         uint64 // the last sequence number assigned, even if its file is gone
}

// nextNumber returns the number of the report that is sent next.
func (o *outbox) nextNumber(l listing) uint64 {
	number := l.last + 1
	if len(l.files) > 0 {
		number = l.files[l.placeholders].number()
	}
	return number - min(number, o.sums.Unused)
}

// LastNumber returns this host's highest report sequence number so far. Once the queue is empty, the audit log should
// have the host's reports up to this number. It counts the reports of earlier agents too, and those that were lost or
// refused.
func (o *outbox) LastNumber() uint64 {
	// The result is the last assigned number, minus the numbers that were never sent because their reports were
	// summarised. Both values can grow concurrently. Load o.unused first, so that a race cannot make the result too
	// low.
	unused := o.unused.Load()
	return max(o.agentDir.CachedSequence(), unused) - unused
}

func (o *outbox) list() (listing, error) {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	o.urgentSaved.Store(false)
	names, err := o.agentDir.List(storage.ReportDir)
	l := listing{last: o.agentDir.LastSequence()}
	for _, name := range names {
		l.files = append(l.files, file(name))
		if file(name).isPlaceholder() {
			l.placeholders++
		}
	}
	return l, err
}

// leastOvertaken is how many reports must be waiting ahead of an urgent report before it jumps the queue. Fewer reports
// are sent in about a second anyway, and waiting for them keeps the audit log in chronological order.
//
// An urgent report also jumps the queue if just one batch is ahead of it, because brokers may take seconds to accept a
// batch. But the end of a grant or session does not use this exception, because it would then have to be sent twice.
const leastOvertaken = 10

// next returns the index of the file to send next. Its first choice is a report that we have already begun to send out
// of order (markOvertaking). The second, only if mayOvertake is set, is an urgent report that is stuck behind a
// backlog. The third is a report that was split out of a batch. Otherwise it picks the oldest file.
func (l listing) next(mayOvertake bool) int {
	urgent := -1
	part := 0
	parts := 0
	for i, f := range l.files {
		switch {
		case f.isPlaceholder():
		case f.has(markOvertaking):
			return i
		case f.has(markPart):
			part = cmp.Or(part, i)
			parts++
		case mayOvertake && urgent < 0 && f.has(markUrgent):
			urgent = i
		}
	}

	if urgent >= 0 && (urgent-l.placeholders+parts >= leastOvertaken || l.passesBatch(urgent)) {
		return urgent
	}
	return part
}

func (l listing) passesBatch(urgent int) bool {
	return !l.files[urgent].has(markEnd) && slices.ContainsFunc(l.files[:urgent], func(f file) bool { return f.has(markBatch) })
}

// The shortest and longest pause before a report is retried. The shortest is just long enough for the brokers' per-host
// rate limit to refill.
const (
	firstSendPause = time.Second
	maxSendPause   = 10 * time.Second
)

// Send submits the reports in the state directory to a broker, and each new one, until ctx ends. One goroutine calls it at a
// time.
func (o *outbox) Send(ctx context.Context, submit func(context.Context, statement.Proof) error) {
	pauses := backoff.Pauses{First: firstSendPause, Max: maxSendPause}
	pauses.Next() // start at the second backoff step; the first is only for right after a report was saved or sent
	for {
		taken := false
		err := o.sendAll(ctx, func(ctx context.Context, p statement.Proof) error {
			err := submit(ctx, p)
			taken = taken || err == nil
			return err
		})
		if err != nil && ctx.Err() == nil && !o.logged.Recently("send", clock.LogPause) {
			o.log.Warn("cannot send reports; they stay queued", "error", err)
		}
		if taken && err != nil {
			pauses.Reset()
		}

		wait := o.clock.After
		// If everything was sent, the length of the pause does not matter. Then use clock.Tick, which is cheaper
		// because it wakes all of the agent's loops at the same moment.
		if err == nil {
			wait = o.clock.Tick
		}
		select {
		case <-ctx.Done():
			return
		case <-o.saved:
			pauses.Reset()
		case <-wait(pauses.Next()):
		}
	}
}

// sendAll submits every report in the state directory, oldest first, except that urgent reports may overtake the
// others. If the broker refuses a report permanently, sendAll moves it out of the queue and continues. After a
// temporary failure, it stops.
func (o *outbox) sendAll(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	l, err := o.list()
	for answered := false; err == nil; {
		switch isEmpty := len(l.files) == 0; {
		case o.urgentSaved.Load():
			l, err = o.list()
		case !isEmpty && l.files[0].isPlaceholder(): // this report was already sent, ahead of its turn
			o.removeFile(l.files[0])
			l.files = l.files[1:]
			l.placeholders--
		case o.sums.Sending != nil:
			err = o.sendSum(ctx, submit)
			answered = true
		case (answered || isEmpty) && o.sums.hasDue(o.clock.Now()):
			err = o.signDueSum(o.nextNumber(l))
		case isEmpty:
			return nil
		case l.hasInterruptedSplit():
			if err = o.undoSplit(l); err == nil {
				l, err = o.list()
			}
		default:
			err = o.sendNext(ctx, &l, l.next(answered), submit)
			answered = true
		}
		if errors.Is(err, errChanged) {
			l, err = o.list()
		}
	}
	return err
}

// errChanged means that the listing is out of date: freeSlots removed a report, a batch was split, or
// the reports were renumbered.
var errChanged = errors.New("the queue of reports has changed")

// sendNext sends the report l.files[at]. Once a broker has answered, it removes the report from l, or leaves a
// placeholder if the report was sent out of order.
func (o *outbox) sendNext(ctx context.Context, l *listing, at int,
	submit func(context.Context, statement.Proof) error) error {
	name := l.files[at]
	if at > 0 && !name.has(markOvertaking) {
		if name.has(markEnd) && o.saveSecondEnd(name) != nil {
			return o.sendNext(ctx, l, l.next(false), submit)
		}
		if err := o.rename(name, name.with(markOvertaking)); err != nil {
			return err
		}
		name = name.with(markOvertaking)
	}

	var err error
	if !o.sums.has(name) {
		err = o.submitAs(ctx, name, o.nextNumber(*l), submit)
		if err == nil {
			o.renumbered = 0
		}
	}
	if isOverBudget(err) { // the report joins a summary, and leaves the queue as if it had been sent
		if err = o.addToSum(name, err); err != nil {
			return err
		}
	}

	switch {
	case errors.Is(err, errChanged) || errors.Is(err, storage.ErrHung) || broker.KindOf(err) == broker.Unavailable ||
		(err != nil && ctx.Err() != nil):
		return err
	case broker.KindOf(err) == broker.Conflict && o.renumbered < 2:
		return o.renumber(err)
	case broker.KindOf(err) == broker.Invalid && name.has(markBatch):
		o.log.Warn("the broker cannot read a batch; its reports are sent one by one", "report", name, "error", err)
		return cmp.Or(o.splitBatch(name), errChanged)
	case err != nil:
		o.log.Warn("the broker refused a report; it is not sent again", "report", name, "error", err)
		l.files = slices.Delete(l.files, at, at+1)
		o.setAside(name, err)
		o.renumbered = 0
		return nil
	case at > 0:
		l.files[at] = name.with(markPlaceholder)
		l.placeholders++
		return o.rename(name, l.files[at])
	}
	l.files = l.files[1:]
	o.removeFile(name)
	return nil
}

// renumber is called when the brokers refuse a report because its sequence number has been used before. It gives all
// waiting reports much higher numbers, and returns errChanged if that succeeds.
//
// A host can forget numbers that it has used in two ways. Its disk may have been unwritable for a whole earlier boot,
// or the machine may have been restored from a snapshot. We cannot know which reports were created in the forgotten
// period, so the skipped numbers deliberately show as a gap.
func (o *outbox) renumber(refused error) error {
	o.log.Warn("the brokers have seen this host's next report number already; the audit log will show a gap", "error", refused)
	o.filesMu.Lock()
	defer o.filesMu.Unlock()

	skip := uint64(storage.UnknownNumbers)
	if o.renumbered > 0 {
		// We have already skipped ahead once, and that was not far enough. The machine must have been restored from an
		// old snapshot, or from the same snapshot more than once. Use the Unix time in milliseconds as the next number,
		// because it grows faster than any host's sequence numbers.
		last := o.agentDir.LastSequence()
		skip = max(last+skip, uint64(o.clock.Wall().UnixMilli())) - last
	}
	o.renumbered++
	o.agentDir.SkipSequence(skip)

	names, err := o.agentDir.List(storage.ReportDir)
	for _, name := range slices.Backward(names) { // rename the newest file first, so that an interruption preserves the order
		if f := file(name); f.number() > 0 && err == nil {
			err = o.renameLocked(f, f.numbered(f.number()+skip))
		}
	}
	return cmp.Or(err, errChanged)
}

// saveSecondEnd is called before a report is sent ahead of older ones. If it reports the end of a grant, a second such
// report is added to the back of the queue. That one tells readers of the audit log that the grant's reports are
// complete.
func (o *outbox) saveSecondEnd(name file) error {
	end, err := o.read(string(name))
	if err != nil || end.What != statement.GrantEnded {
		return nil // a read error is handled when the file is sent
	}
	// If the report is already marked as preceding some of the grant's sudo runs, sudoRuns queues the second report
	// itself (see putEnd).
	if end.IsEndAhead() {
		return nil
	}

	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	if err := o.writeSingle(secondEndOf(end), 1); err != nil {
		return err
	}
	o.urgentSaved.Store(true) // makes sendAll list the directory again
	return nil
}

func secondEndOf(end statement.Report) statement.Report {
	end.Why = statement.WhyCaughtUp
	end.Sessions = 0
	end.Processes = 0
	end.Extra = ""
	return end
}

func (o *outbox) submitAs(ctx context.Context, name file, number uint64,
	submit func(context.Context, statement.Proof) error) error {
	proof, err := o.signedAs(name, number)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errChanged
	case err != nil:
		return err
	}
	return submit(ctx, proof)
}

// signedAs reads the report from the named file, and returns it signed with the given sequence number.
func (o *outbox) signedAs(name file, number uint64) (statement.Proof, error) {
	report, err := o.read(string(name))
	if err != nil {
		return statement.Proof{}, err
	}
	if report.Sequence == number && !name.has(markOvertaking) {
		return o.agentDir.ReadProof(storage.ReportDir, string(name))
	}

	report.Sequence = number
	// If an urgent report overtakes others, say so in the report, for readers of the audit log. Checking markOvertaking
	// is not enough, because the reports from a split batch have it too, although they arrive in their original order.
	if name.has(markOvertaking) && name.has(markUrgent) {
		if report.What == statement.GrantEnded && !report.IsAhead() {
			report.Why += statement.WhyAhead
		}
		report.Order = statement.Ahead
	}
	return statement.Sign(report, o.signer)
}

// rename renames a report's file, to change a suffix such as "-overtaking".
func (o *outbox) rename(from, to file) error {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	return o.renameLocked(from, to)
}

func (o *outbox) renameLocked(from, to file) error {
	err := o.agentDir.Rename(storage.ReportDir, string(from), string(to))
	if errors.Is(err, fs.ErrNotExist) {
		return errChanged
	}
	return err
}

func (o *outbox) removeFile(name file) {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	o.agentDir.Discard(storage.ReportDir, string(name))
	o.count = max(0, o.count-name.slots())
}

// setAside removes a report that a broker refused from the queue. It keeps the file in storage.AsideDir for inspection,
// unless that directory already has maxRefused files.
func (o *outbox) setAside(name file, refused error) {
	o.filesMu.Lock()
	aside, err := o.agentDir.List(storage.AsideDir)
	if err == nil && len(aside) < o.maxRefused && o.agentDir.Has(storage.ReportDir, string(name)) {
		o.agentDir.SetAside(refused, storage.ReportDir, string(name))
	}
	o.filesMu.Unlock()
	o.removeFile(name)
}
