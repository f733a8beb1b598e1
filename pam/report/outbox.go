package report

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

const (
	queueSize   = 1024
	maxOverflow = 16 * queueSize     // more than the sessions and grants that can end at once
	reportLife  = 30 * statement.Day // how long brokers accept a report
	batchPause  = time.Second        // how long a report waits for others that are saved with it
)

// outbox numbers each report, signs it with the host's identity, and holds it in the spool until a broker has taken it.
// Reports first wait in a bounded queue, and are signed and saved in batches.
type outbox struct {
	host   Host
	signer ssh.Signer
	spool  *spool.Spool
	clock  clock.Clock
	log    *slog.Logger

	maxWaiting int // reports that wait for a broker; see room.go
	maxRefused int // reports that brokers refused, and that stay on disk

	logged   *clock.Throttle // so that no loop floods the journal or the record
	refusals refusalLimiter

	queue       chan statement.Report
	queued      clock.Event // the queue holds a report
	saveNow     clock.Event // the queue holds a report that must not wait for its batch
	saved       clock.Event // the spool holds a report that no broker has
	urgentSaved atomic.Bool // an urgent report came into the spool since it was last listed

	flushMu sync.Mutex // held while queue and overflow are emptied, so that an earlier report has a lower number

	overflowMu sync.Mutex         // guards the fields below; never held during a write, so Put does not wait for the disk
	overflow   []statement.Report // reports that must not be lost and came while the queue was full
	dropped    int                // how many other reports came while the queue was full, since the last batch

	filesMu sync.Mutex // guards the spool's directory of reports, their numbers, and the fields below
	count   int        // files in that directory
	isFull  bool       // it was logged that there is no room
	shares  map[statement.Account]*share
}

func newOutbox(c Config) (*outbox, error) {
	signer, err := ssh.NewSignerFromKey(c.Identity)
	if err != nil {
		return nil, fmt.Errorf("cannot sign with this host's identity: %w", err)
	}
	names, err := c.Spool.List(spool.ReportDir)
	if err != nil {
		return nil, err
	}
	return &outbox{
		host: c.Host, signer: signer, spool: c.Spool, clock: c.Clock, log: c.Log,
		maxWaiting: 8192, maxRefused: 1024,
		logged: clock.NewThrottle(c.Clock), refusals: refusalLimiter{clock: c.Clock, same: clock.NewThrottle(c.Clock)},
		queue: make(chan statement.Report, queueSize), queued: clock.NewEvent(), saveNow: clock.NewEvent(),
		saved: clock.NewEvent(), count: len(names), shares: map[statement.Account]*share{},
	}, nil
}

// Put queues a report and never waits.
func (o *outbox) Put(report statement.Report) {
	if o.host.IsRemoved() {
		return
	}
	select {
	case o.queue <- report:
	default:
		o.overflowMu.Lock()
		if isKept(report.What) && len(o.overflow) < maxOverflow {
			o.overflow = append(o.overflow, report)
		} else {
			o.dropped++
		}
		o.overflowMu.Unlock()
	}
	o.queued.Set()
	switch report.What {
	case statement.GrantEnded, statement.CommandRequested, statement.HostReady: // a person waits for it
		o.saveNow.Set()
	}
}

// saveBatches empties the queue until ctx ends.
func (o *outbox) saveBatches(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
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

// Flush signs all queued reports, and returns when they are on disk.
func (o *outbox) Flush() {
	o.flushMu.Lock()
	defer o.flushMu.Unlock()
	for len(o.queue) > 0 {
		o.save(<-o.queue)
	}
	o.overflowMu.Lock()
	late, dropped := o.overflow, o.dropped
	o.overflow, o.dropped = nil, 0
	o.overflowMu.Unlock()
	for _, report := range late {
		o.save(report)
	}
	if err := atomicfile.SyncDir(o.spool.Path(spool.ReportDir)); err != nil {
		o.log.Error("cannot sync reports to disk; a crash may lose them", "error", err)
	}
	if dropped > 0 {
		o.log.Error("dropped reports: they came faster than they could be saved", "reports", dropped, "error", o.skipNumber())
	}
	o.saved.Set()
}

// save signs a report and writes it into the spool. Sessions are logged only here, in batches: a line at each start
// would wake the journal beside every sudo.
func (o *outbox) save(report statement.Report) {
	if report.What == statement.SessionOpened || report.What == statement.SessionClosed {
		message := "session opened"
		if report.What == statement.SessionClosed {
			message = "session closed"
		}
		o.log.Info(message, "session", report.Session, "grant", report.Grant, "service", report.Service,
			"account", report.Account, "at", report.At)
	}
	if err := o.writeIfRoom(report); err != nil && !errors.Is(err, errNoRoom) {
		o.log.Error("cannot save a report; it is lost", "what", report.What, "session", report.Session, "error", err)
	}
}

func (o *outbox) writeIfRoom(report statement.Report) error {
	head, err := o.host.NewHead(statement.KindReport, reportLife)
	if err != nil {
		return err
	}
	if report.At <= 0 { // its source has no time: it could not be signed, and would leave a gap
		report.At = head.Created
	}
	o.filesMu.Lock()
	defer o.filesMu.Unlock()
	if err := o.checkShare(report); err != nil {
		return err
	}
	if err := o.checkRoom(report.What); err != nil {
		return err
	}
	return o.write(report, head, 1+len(o.queue))
}

// write numbers and signs a report and writes it into the spool. coming is how many are about to be written, with
// this one. The caller holds filesMu.
func (o *outbox) write(report statement.Report, head statement.Head, coming int) (err error) {
	if report.Sequence, err = o.spool.NextSequence(coming); err != nil {
		return err
	}
	report.Head, report.Why = head, text.Shorten(text.Printable(report.Why), statement.MaxReason)
	report.Log, report.Epoch = o.host.SeenRecord()
	proof, err := statement.Sign(report, o.signer)
	if err != nil {
		return err
	}
	data, err := json.Marshal(proof)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteNoDirSync(o.spool.Path(spool.ReportDir, string(fileOf(report))), data, 0o600); err != nil {
		return err
	}
	o.count++
	if isUrgent(report.What) {
		o.urgentSaved.Store(true)
	}
	return nil
}

// read reads a report of this host from the spool.
func (o *outbox) read(name string) (statement.Report, error) {
	proof, err := o.spool.ReadProof(spool.ReportDir, name)
	if err != nil {
		return statement.Report{}, err
	}
	opened, err := statement.Open(proof)
	if err != nil {
		return statement.Report{}, err
	}
	report, ok := opened.Body.(statement.Report)
	if !ok {
		return statement.Report{}, errors.New("the file holds no report")
	}
	return report, nil
}
