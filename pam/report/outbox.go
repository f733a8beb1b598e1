package report

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/mask"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

const (
	reportLife = 30 * statement.Day     // how long brokers accept a report
	batchPause = time.Second            // how long a report waits for others that are saved with it
	saveAt     = 4 * statement.MaxBatch // queue length at which reports are saved without waiting
)

// outbox holds this host's reports until a broker has accepted them. A new report first waits briefly in a bounded
// queue in memory. The waiting reports are then numbered, signed with the host's identity key and written to disk in
// one go.
type outbox struct {
	host     Host
	signer   ssh.Signer
	agentDir *storage.AgentDir
	clock    clock.Clock
	log      *slog.Logger

	maxQueued  int // the capacity of the queue in memory; important reports (see isKept) may exceed it by 50%
	maxWaiting int // slots for reports that wait for a broker; see capacity.go
	maxRefused int // limit on the refused reports that are kept on disk

	logged   *clock.Throttle // keeps loops from flooding the journal or the audit log
	refusals refusalLimiter

	queued      clock.Event // the queue holds a report
	saveNow     clock.Event // the queue holds a report that must not wait for its batch
	saved       clock.Event // a saved report is ready to send
	urgentSaved atomic.Bool // an urgent report was saved since the directory was last listed

	flushMu sync.Mutex // held while the queue is saved, so that an earlier report has a lower number

	queueMu sync.Mutex // guards the fields below; never held during a write, so Put does not wait for the disk
	queue   *queue     // nil while no report is queued
	// The unsaved reports of an earlier agent that was killed, as recovered from /run. They are saved before any new
	// reports.
	inherited []*queue
	isSaving  bool // a Flush is in progress and has reports that are not saved yet

	filesMu sync.Mutex // filesMu guards the report files, their sequence numbers and the fields below.
	count   int        // the queue slots that the report files occupy
	isFull  bool       // the full queue has been logged already
	isGap   bool       // the last sequence number was skipped or has no saved report
	shares  map[statement.Account]*share

	unused atomic.Uint64 // mirrors o.sums.Unused, which only the goroutine that runs Send may read

	// Only the goroutine that runs Send uses the fields below.
	sums       sums
	renumbered int // calls of renumber since a broker last accepted a report
}

func newOutbox(c Config) (*outbox, error) {
	signer, err := ssh.NewSignerFromKey(c.Identity)
	if err != nil {
		return nil, fmt.Errorf("cannot sign with this host's identity key: %w", err)
	}
	if c.RunDir != "" {
		if err := c.AgentDir.BeginReports(c.RunDir); err != nil {
			return nil, err
		}
	}

	names, err := c.AgentDir.List(storage.ReportDir)
	if err != nil {
		return nil, err
	}

	o := &outbox{
		host: c.Host, signer: signer, agentDir: c.AgentDir, clock: c.Clock, log: c.Log,
		maxQueued: 32768, maxWaiting: 8192, maxRefused: 1024,
		logged: clock.NewThrottle(c.Clock), refusals: refusalLimiter{clock: c.Clock, same: clock.NewThrottle(c.Clock)},
		queued: clock.NewEvent(), saveNow: clock.NewEvent(),
		saved: clock.NewEvent(), count: slotsOf(names), shares: map[statement.Account]*share{}, sums: loadSums(c.AgentDir),
	}
	o.unused.Store(o.sums.Unused)

	o.inherited = inheritQueues(c.AgentDir)
	if len(o.inherited) > 0 { // Save the inherited reports in the background, so that a slow disk does not delay startup.
		o.queued.Set()
		o.saveNow.Set()
	}
	return o, nil
}

// Put queues a report and never waits.
func (o *outbox) Put(report statement.Report) {
	if o.host.IsRemoved() {
		return
	}
	if report.Service != "sshd" { // an approved command is already in the audit log, and must equal its grant's
		report.Command = text.Shorten(mask.Secrets(report.Command), text.MaxCommandLine)
	}

	o.queueMu.Lock()
	if o.queue == nil {
		o.queue = &queue{copy: o.agentDir.NewQueueCopy()}
	}
	if n := len(o.queue.reports); n < o.maxQueued || (isKept(report.What) && n < o.maxQueued*3/2) {
		o.queue.add(report, o.clock.Now())
	} else {
		o.queue.drop()
	}
	isLong := len(o.queue.reports) >= saveAt
	o.queueMu.Unlock()

	o.queued.Set()
	switch report.What {
	case statement.GrantEnded, statement.CommandRequested, statement.HostReady: // a user is waiting for these reports
		o.saveNow.Set()
	default:
		if isLong {
			o.saveNow.Set()
		}
	}
}

// hasQueued reports whether any report is not saved yet, including those that a Flush is still saving.
func (o *outbox) hasQueued() bool {
	o.queueMu.Lock()
	defer o.queueMu.Unlock()
	return o.queue != nil || len(o.inherited) > 0 || o.isSaving
}

// saveBatches saves queued reports until ctx ends. It also retries failed disk writes regularly.
func (o *outbox) saveBatches(ctx context.Context) {
	retry := o.clock.Tick(pollPause) // outside the loop, so that steady reports cannot keep resetting it
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-retry:
			o.agentDir.Retry()
			retry = o.clock.Tick(pollPause)
		case <-o.queued:
			select {
			case <-ctx.Done():
			case <-o.saveNow:
			case <-o.clock.After(batchPause):
			}
			o.Flush()
		}
	}
}

// Flush signs all queued reports, and returns once they are saved.
func (o *outbox) Flush() {
	o.flushMu.Lock()
	defer o.flushMu.Unlock()
	o.queueMu.Lock()
	queues := o.inherited
	if o.queue != nil {
		queues = append(queues, o.queue)
	}
	o.queue = nil
	o.inherited = nil
	o.isSaving = len(queues) > 0
	o.queueMu.Unlock()

	for _, q := range queues {
		if q.dropped > 0 {
			o.log.Error("lost reports: they came faster than they could be saved, or the agent was killed while /run was full",
				"at_least", q.dropped)
			// Skip a sequence number to show the loss, and do so before saving this queue. The queue may contain a
			// grant's end. If brokers saw that end before the gap, the grant's reports would wrongly look complete.
			o.skipNumber()
		}
		o.saveQueue(q)
		q.copy.Remove()
	}

	o.agentDir.Sync(storage.ReportDir)
	o.queueMu.Lock()
	o.isSaving = false
	o.queueMu.Unlock()
	o.saved.Set()
}

// saveQueue signs the reports of a queue and writes them into the state directory.
func (o *outbox) saveQueue(q *queue) {
	noteNumber := func(g group) {
		line := queueLine{Number: o.agentDir.LastSequence() + 1}
		for _, i := range g.indexes {
			line.Positions = append(line.Positions, q.positions[i])
		}
		q.note(line)
	}

	groups := o.groupsOf(q.reports)
	for i, g := range groups {
		o.logSessions(g.reports)
		o.filesMu.Lock()
		err := o.writeGroup(g, len(groups)-i, noteNumber, o.writeUnlessFull)
		if err != nil {
			o.leaveGap()
		}
		o.filesMu.Unlock()
		if err != nil {
			first := g.reports[0]
			o.log.Error("cannot sign a report; the audit log will show a gap", "what", first.What, "session", first.Session, "grant", first.Grant,
				"error", text.Shorten(err.Error(), statement.MaxReason))
		}
	}
}

// logSessions logs opened and closed sessions. This is done here and not when a session starts, which would wake
// journald during every sudo run.
func (o *outbox) logSessions(reports []statement.Report) {
	for _, r := range reports {
		if r.What == statement.SessionOpened || r.What == statement.SessionClosed {
			o.log.Info("session "+string(r.What), "session", r.Session, "grant", r.Grant, "service", r.Service,
				"account", r.Account, "at", r.At)
		}
	}
}

// writeUnlessFull is like writeSingle, but if the queue is full it drops the report, leaves a gap and returns nil.
func (o *outbox) writeUnlessFull(report statement.Report, coming int) error {
	err := o.checkShare(report)
	if err == nil {
		err = o.checkCapacity(report.What)
	}
	switch {
	case errors.Is(err, errQueueFull):
		o.leaveGap()
		return nil
	case err != nil:
		return err
	}
	return o.writeSingle(report, coming)
}

// writeSingle fills in the header of a report that is not part of a batch, and then numbers, signs and saves it.
func (o *outbox) writeSingle(report statement.Report, coming int) error {
	report, err := o.completed(report)
	if err != nil {
		return err
	}
	return o.write(report, coming, "")
}

// completed returns the report with every field that signing needs filled in, except the sequence number.
func (o *outbox) completed(report statement.Report) (_ statement.Report, err error) {
	report.Head, err = o.host.NewHead(statement.KindReport, reportLife)
	report.Log, report.Epoch = o.host.SeenAuditLog()
	return tidied(report, report.Created), err
}

// tidied fills in a missing time and sanitises the reason. Either could otherwise prevent the report from being signed,
// which would leave a gap.
func tidied(report statement.Report, now statement.Time) statement.Report {
	if report.At <= 0 {
		report.At = now
	}
	report.Why = text.Shorten(text.Printable(report.Why), statement.MaxReason)
	return report
}

// write numbers, signs and saves a report, adding mark to its file name. The "coming" argument is the number of reports
// about to be written, including this report. The caller holds filesMu.
func (o *outbox) write(report statement.Report, coming int, mark string) error {
	report.Sequence = o.agentDir.NextSequence(coming)
	o.isGap = true
	defer o.agentDir.NoteUsed()
	name := fileOf(report).with(mark)
	if err := o.writeSigned(name, report); err != nil {
		return err
	}
	o.count += name.slots()
	o.isGap = false
	if isUrgent(report) {
		o.urgentSaved.Store(true)
	}
	return nil
}

func (o *outbox) writeSigned(name file, report statement.Report) error {
	proof, err := statement.Sign(report, o.signer)
	if err != nil {
		return err
	}
	data, err := json.Marshal(proof)
	if err != nil {
		return err
	}
	o.agentDir.Keep(data, storage.ReportDir, string(name))
	return nil
}

// read reads a report of this host from the state directory.
func (o *outbox) read(name string) (statement.Report, error) {
	proof, err := o.agentDir.ReadProof(storage.ReportDir, name)
	if err != nil {
		return statement.Report{}, err
	}
	opened, err := statement.Open(proof)
	if err != nil {
		return statement.Report{}, err
	}
	report, ok := opened.Body.(statement.Report)
	if !ok {
		return statement.Report{}, errors.New("the file does not contain a report")
	}
	return report, nil
}
