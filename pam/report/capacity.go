package report

import (
	"errors"
	"fmt"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// The on-disk queue holds up to maxWaiting single reports. When it is full, reports of opened sessions, commands and
// refusals are dropped first. Reports that a grant or session has ended are kept. To save space, the "session closed"
// reports of one grant are merged into a single report with a count.

var errQueueFull = errors.New("the queue of reports is full")

// isKept reports whether this kind of report is kept when the queue is full, at the expense of other kinds.
func isKept(what statement.ReportWhat) bool {
	switch what {
	case statement.SessionOpened, statement.SessionRefused, statement.CommandRan, statement.CommandRequested:
		return false
	default:
		return true
	}
}

// keptFactor sets the queue's hard limit. If no report can be dropped or merged, the queue may grow to keptFactor ×
// maxWaiting. Beyond that, only break-glass and console sessions are still reported. Those are few, because custodians
// and root open them by hand.
const keptFactor = 4

// dropAtOnce is how many reports are dropped at a time when the queue is full. Dropping them singly would be slow,
// because finding them means listing the whole directory.
const dropAtOnce = 256

// checkCapacity returns errQueueFull if the queue cannot take one more report of the given kind. For an important
// report (see isKept), it tries to free space instead, up to the hard limit set by keptFactor. It logs an error only
// once each time that the queue fills up. The caller holds filesMu.
func (o *outbox) checkCapacity(what statement.ReportWhat) error {
	if o.count < o.maxWaiting {
		o.isFull = false
		return nil
	}
	if !o.isFull {
		o.log.Error("dropping reports: too many are waiting for a broker; run pim-hostd doctor", "waiting", o.count)
	}
	o.isFull = true

	switch {
	case isKept(what) && o.count < keptFactor*o.maxWaiting:
		return o.freeSlots()
	case what == statement.HostEntered, what == statement.HostLeft:
		return nil
	case isKept(what):
		// Make leaveGap skip a separate sequence number for this important report. It normally skips only one number
		// for a whole series of lost reports.
		o.isGap = false
	}
	return errQueueFull
}

// HasCapacity reports whether the on-disk queue can take one more report without dropping any.
func (o *outbox) HasCapacity() bool { return o.waiting() < o.maxWaiting }

// SaveWhatFits saves reports only while the queue is less than a quarter full, so that they never displace other reports.
// On return, reports[:saved] are on disk. The caller can try the rest again later.
func (o *outbox) SaveWhatFits(reports []statement.Report) (saved int, err error) {
	if o.hasQueued() { // earlier reports must get lower sequence numbers
		o.Flush()
	}

	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	reports = reports[:max(0, min(len(reports), o.maxWaiting/4-o.count))]
	saved = len(reports)
	groups := o.groupsOf(reports)
	for i, g := range groups {
		if err = o.writeGroup(g, len(groups)-i, func(group) {}, o.writeSingle); err != nil {
			saved = g.indexes[0]
			break
		}
	}

	if saved > 0 {
		o.agentDir.Sync(storage.ReportDir)
		o.saved.Set()
	}
	return saved, err
}

func (o *outbox) waiting() int {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	return o.count
}

// skipNumber skips a sequence number, so that the brokers see that a report is missing.
func (o *outbox) skipNumber() {
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	o.leaveGap()
}

// leaveGap skips a sequence number, so that the brokers see that a report is missing. Consecutive losses skip only one
// number in total. The caller holds filesMu.
func (o *outbox) leaveGap() {
	if !o.isGap {
		o.isGap = true
		o.agentDir.SkipSequence(1)
	}
}

// freeSlots frees space in the queue by dropping the oldest unimportant reports. If there are none, it merges each
// grant's "session closed" reports into a single report.
func (o *outbox) freeSlots() error {
	names, err := o.agentDir.List(storage.ReportDir)
	if err != nil {
		return err
	}

	gone := 0
	o.count = slotsOf(names)
	for _, name := range names {
		if gone == dropAtOnce {
			break
		}
		if f := file(name); f.has(markKept) || f.has(markOvertaking) {
			continue
		}
		o.agentDir.Discard(storage.ReportDir, name)
		gone++
		o.count -= file(name).slots()
	}

	if gone > 0 {
		return nil
	}
	return o.mergeClosed(names)
}

// closedSessions collects the reports about closed sessions of one grant.
type closedSessions struct {
	last  statement.Report
	first statement.Time
	count int
	names []string
}

// mergeClosed replaces the reports about closed sessions of each grant by one report. It writes that report before it
// removes the others.
func (o *outbox) mergeClosed(names []string) error {
	byGrant := map[string]*closedSessions{}
	for _, name := range names {
		if f := file(name); f.has(markBatch) || f.has(markPart) {
			continue
		}
		report, err := o.read(name)
		if err != nil || report.What != statement.SessionClosed || report.Grant == "" {
			continue
		}
		c := byGrant[report.Grant]
		if c == nil {
			c = &closedSessions{first: report.At}
			byGrant[report.Grant] = c
		}
		c.last = report
		c.names = append(c.names, name)
		c.count += mergedCount(report.Why)
	}

	for _, grant := range lists.SortedKeys(byGrant) {
		if err := o.mergeClosedOf(*byGrant[grant]); err != nil {
			return err
		}
	}
	return nil
}

// mergedPrefix starts the text of a report that replaces several "session closed" reports. The count is part of the
// text because 0.2.0 brokers accept no separate field for it. mergedCount parses it back, so the format must not
// change.
const mergedPrefix = "%d sessions of this grant closed"

// mergedCount returns how many sessions a "session closed" report covers, given its Why text. That is 1 unless the
// report was merged from several.
func mergedCount(why string) int {
	count := 0
	if _, err := fmt.Sscanf(why, mergedPrefix, &count); err != nil {
		return 1
	}
	return max(1, count)
}

func (o *outbox) mergeClosedOf(c closedSessions) error {
	if len(c.names) < 2 {
		return nil
	}
	c.last.Why = fmt.Sprintf(mergedPrefix+", the first reported at %s: no broker took reports", c.count, c.first)
	if err := o.writeSingle(c.last, 1); err != nil {
		return err
	}
	for _, name := range c.names {
		o.agentDir.Discard(storage.ReportDir, name)
		o.count--
	}
	return nil
}
