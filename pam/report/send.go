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
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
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
// else the first; or a sum, which sums.go keeps.
//
// Readers take the end of a grant, or any later report, to show that all its reports have come. So a report that
// overtakes is signed as one that is ahead. For an end, a second one takes its turn behind all that wait.

// Marks in the name of a report's file, between its number and ".json".
const (
	markUrgent      = "-urgent"
	markEnd         = "-end"        // of a grant or an entry
	markKept        = "-kept"       // never dropped to make room
	markBatch       = "-batch"      // with the number of its slots
	markPart        = "-part"       // with the number of the batch that it was split from
	markOvertaking  = "-overtaking" // it is being sent ahead of others
	markPlaceholder = "-sent"       // it was sent ahead of others
)

// isUrgent reports whether somebody waits for a report, or an alert comes from it.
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

// number returns 0 for a file that is none of ours.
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

// slots returns how many slots of the spool a file takes.
func (f file) slots() int {
	slots := 1
	if _, rest, isBatch := strings.Cut(string(f), markBatch); isBatch {
		_, _ = fmt.Sscanf(rest, "%d", &slots) // without a number it takes one
	}
	return slots
}

func slotsOf(names []string) (slots int) {
	for _, name := range names {
		slots += file(name).slots()
	}
	return slots
}

// listing is the files in the spool, in the order of their numbers.
type listing struct {
	files        []file
	placeholders int
	last         uint64 // the highest number that a file has had
}

// nextNumber returns the number of the report that is sent next.
func (o *outbox) nextNumber(l listing) uint64 {
	number := l.last + 1
	if len(l.files) > 0 {
		number = l.files[l.placeholders].number()
	}
	return number - min(number, o.sums.Unused)
}

// LastNumber returns the number that the audit log must have reached once no report is waiting. It includes the reports
// of earlier agents, and those that were lost or refused.
func (o *outbox) LastNumber() uint64 {
	unused := o.unused.Load() // first, so that a report that is being summed up cannot make the result too low
	return max(o.spool.CachedSequence(), unused) - unused
}

func (o *outbox) list() (listing, error) {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	o.urgentSaved.Store(false)
	names, err := o.spool.List(storage.ReportDir)
	l := listing{last: o.spool.LastSequence()}
	for _, name := range names {
		l.files = append(l.files, file(name))
		if file(name).isPlaceholder() {
			l.placeholders++
		}
	}
	return l, err
}

// leastOvertaken is how many files must wait before an urgent one for it to overtake them. Fewer take about a second,
// and so the record of an ordinary day is in the order in which things happened. One batch is enough, because brokers
// may keep each waiting for seconds; but not for an end, which would then need a second report.
const leastOvertaken = 10

// next returns the position of the report to send next. That is the first, or a part of it, unless mayOvertake.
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
			parts = parts + 1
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

// How long reports wait after a broker could not take one. The first pause is the time in which a host that has used
// up its rate at the brokers gets more.
const (
	firstSendPause = time.Second
	maxSendPause   = 10 * time.Second
)

// Send submits the reports in the spool to a broker, and each new one, until ctx ends. One goroutine calls it at a
// time.
func (o *outbox) Send(ctx context.Context, submit func(context.Context, statement.Proof) error) {
	pauses := backoff.Pauses{First: firstSendPause, Max: maxSendPause}
	pauses.Next() // only a round that follows a report starts with the shortest pause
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
		if err == nil { // nothing is waiting, so wake up with the other loops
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

// sendAll submits every report in the spool: the urgent ones first, and each kind in order. It sets aside a report that
// the broker refuses, and stops at one that the broker cannot take now.
func (o *outbox) sendAll(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	l, err := o.list()
	for answered := false; err == nil; {
		switch isEmpty := len(l.files) == 0; {
		case o.urgentSaved.Load():
			l, err = o.list()
		case !isEmpty && l.files[0].isPlaceholder(): // its number has been used
			o.removeFile(l.files[0])
			l.files = l.files[1:]
			l.placeholders = l.placeholders - 1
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

// sendNext sends the report at a position of the listing, and takes it out of the listing once a broker has answered.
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
	if isOverBudget(err) { // it leaves the spool as if it had been sent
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
		l.placeholders = l.placeholders + 1
		return o.rename(name, l.files[at])
	}
	l.files = l.files[1:]
	o.removeFile(name)
	return nil
}

// renumber moves all waiting reports to higher numbers, because brokers have seen the next one already. That happens
// after a boot in which the disk was never writable, and on a machine that was restored from a snapshot. What else was
// reported then is not known, so the numbers in between are a gap. It returns errChanged if it succeeds.
func (o *outbox) renumber(refused error) error {
	o.log.Warn("the brokers have seen this host's next report number already; the audit log will show a gap", "error", refused)
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	skip := uint64(storage.UnknownNumbers)
	if o.renumbered > 0 {
		// The snapshot is old, or was restored before. The time in milliseconds grows faster than any host's numbers.
		last := o.spool.LastSequence()
		skip = max(last+skip, uint64(o.clock.Wall().UnixMilli())) - last
	}
	o.renumbered++
	o.spool.SkipSequence(skip)
	names, err := o.spool.List(storage.ReportDir)
	for _, name := range slices.Backward(names) { // so that an interruption keeps their order
		if f := file(name); f.number() > 0 && err == nil {
			err = o.renameLocked(f, f.numbered(f.number()+skip))
		}
	}
	return cmp.Or(err, errChanged)
}

// saveSecondEnd writes, if a file holds the end of a grant, the report that follows those which it is about to overtake.
func (o *outbox) saveSecondEnd(name file) error {
	end, err := o.read(string(name))
	if err != nil || end.What != statement.GrantEnded {
		return nil // sending the file meets the same error
	}
	if end.IsEndAhead() { // it has a second end already: see lastruns.go
		return nil
	}
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	if err := o.writeSingle(secondEndOf(end), 1); err != nil {
		return err
	}
	o.urgentSaved.Store(true) // so that it is listed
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

// signedAs returns the report in a file, signed with a number.
func (o *outbox) signedAs(name file, number uint64) (statement.Proof, error) {
	report, err := o.read(string(name))
	if err != nil {
		return statement.Proof{}, err
	}
	if report.Sequence == number && !name.has(markOvertaking) {
		return o.spool.ReadProof(storage.ReportDir, string(name))
	}
	report.Sequence = number
	if name.has(markOvertaking) && name.has(markUrgent) { // the parts of a batch pass only their own last report
		if report.What == statement.GrantEnded && !report.IsAhead() {
			report.Why += statement.WhyAhead
		}
		report.Order = statement.Ahead
	}
	return statement.Sign(report, o.signer)
}

// rename gives a file another mark.
func (o *outbox) rename(from, to file) error {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	return o.renameLocked(from, to)
}

func (o *outbox) renameLocked(from, to file) error {
	err := o.spool.Rename(storage.ReportDir, string(from), string(to))
	if errors.Is(err, fs.ErrNotExist) {
		return errChanged
	}
	return err
}

func (o *outbox) removeFile(name file) {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	o.spool.Discard(storage.ReportDir, string(name))
	o.count = max(0, o.count-name.slots())
}

// setAside saves a report that a broker refused, up to maxRefused.
func (o *outbox) setAside(name file, refused error) {
	o.filesMu.Lock()
	aside, err := o.spool.List(storage.AsideDir)
	if err == nil && len(aside) < o.maxRefused && o.spool.Has(storage.ReportDir, string(name)) {
		o.spool.SetAside(refused, storage.ReportDir, string(name))
	}
	o.filesMu.Unlock()
	o.removeFile(name)
}
