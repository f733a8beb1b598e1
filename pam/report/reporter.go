package report

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/spool"
)

// Host is what reports need to know about the host that makes them.
type Host interface {
	// NewHead begins a statement by this host.
	NewHead(kind statement.Kind, life statement.Seconds) (statement.Head, error)
	// SeenRecord returns the newest head of the brokers' record that this host has verified, and the newest epoch
	// that it knows.
	SeenRecord() (statement.LogHead, uint64)
	// IsRemoved reports whether an operator removed the host: then no broker accepts its reports.
	IsRemoved() bool
	// AccountOf returns the own account of a grant's holder; "" for a grant that is not known.
	AccountOf(grant string) statement.Account
}

// Reporter sends reports to the brokers. It numbers each report, signs it with the host's identity, and keeps it in
// the spool until a broker has taken it. Put never waits: reports wait in a bounded queue, and are signed and written
// in batches.
type Reporter struct {
	MaxWaiting int // how many reports may wait for a broker
	MaxRefused int // how many reports that brokers refused are kept

	Sessions, Refusals atomic.Uint64 // since the agent started

	host    Host
	files   *spool.Spool
	clock   clock.Clock
	log     *slog.Logger
	Signer  ssh.Signer
	Queue   chan statement.Report
	queued  clock.Event // Queue holds a report
	Waiting clock.Event // the spool holds a report that no broker has
	urgent  clock.Event // a report in Queue has to be sent at once

	urgentWritten atomic.Bool // an urgent report came into the spool since Send read its files

	Count int  // files of reports in the spool; guarded by the spool's lock, like full
	full  bool // it was logged that there is no room

	shares map[statement.Account]*share // guarded by the spool's lock

	writing sync.Mutex // held while Queue and overflow are emptied, so that an earlier report has a lower number

	mu sync.Mutex
	// when SeenRecently last counted each key, so that no loop floods the brokers' record or the journal
	recent   map[string]time.Duration
	refusals map[statement.Account][]time.Duration // when an account's last refusals were reported
	// reports that must not be lost and came while the queue was full
	overflow []statement.Report
	dropped  int // how many other reports came while the queue was full, since the last batch
}

// Sizes and pauses of the queue.
const (
	QueueSize    = 1024
	maxOverflow  = 16 * QueueSize     // more than the sessions and grants that can end at once
	Life         = 30 * statement.Day // how long a report stays acceptable
	refusalPause = time.Minute        // the same refusal is reported at most this often
	MaxRefusals  = 10                 // at most so many refusals of one account are reported in that time
	RecordPause  = time.Hour          // a contradiction in a broker's record is reported at most this often
	BatchPause   = time.Second
	LogPause     = 5 * time.Minute // the same reason is logged again after this
)

// New makes a reporter, and counts the reports that already wait in the spool.
func New(host Host, identity ed25519.PrivateKey, files *spool.Spool, now clock.Clock, log *slog.Logger) (*Reporter,
	error) {
	signer, err := ssh.NewSignerFromKey(identity)
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	names, err := files.List(spool.ReportDir)
	if err != nil {
		return nil, err
	}
	return &Reporter{
		MaxWaiting: 8192, MaxRefused: 1024,
		host: host, files: files, clock: now, log: log, Signer: signer, Count: len(names),
		Queue: make(chan statement.Report, QueueSize), queued: clock.NewEvent(), Waiting: clock.NewEvent(),
		urgent: clock.NewEvent(),
		shares: map[statement.Account]*share{},
		recent: map[string]time.Duration{}, refusals: map[statement.Account][]time.Duration{},
	}, nil
}

// SessionOpened reports that a session has started.
func (r *Reporter) SessionOpened(s sessions.Session) {
	r.Sessions.Add(1)
	r.putSession(statement.SessionOpened, s, s.Opened)
}

// SessionClosed reports that a session is over.
func (r *Reporter) SessionClosed(s sessions.Session) {
	r.putSession(statement.SessionClosed, s, r.clock.Now())
}

func (r *Reporter) putSession(what statement.ReportWhat, s sessions.Session, at statement.Time) {
	r.Put(statement.Report{What: what, Grant: string(s.Stem.Grant()), Session: s.Name(), Service: s.Service,
		Account: s.Account, At: at})
}

// Refused reports that somebody was refused; grant may be empty.
func (r *Reporter) Refused(service string, account statement.Account, grant broker.Stem, why string) {
	r.Refusals.Add(1)
	if r.RefusedRecently(account, service+"\x00"+why) {
		return
	}
	report := statement.Report{What: statement.SessionRefused, Service: service, Account: account, At: r.clock.Now(),
		Why: why}
	if account != "" && !account.IsPlain() { // no policy need have the name, so brokers may be too old to read it
		report.Account, report.Why = "", string(account)+": "+why
	}
	if grant != "" {
		report.Grant = string(grant.Grant())
	}
	r.Put(report)
}

// RecordRefused reports that the record of a broker contradicts what this host has seen.
func (r *Reporter) RecordRefused(by statement.BrokerName, why error) {
	if !r.SeenRecently("record\x00"+string(by), RecordPause) {
		r.Put(statement.Report{What: statement.LogRefused, Service: "pim-hostd", At: r.clock.Now(),
			Why: fmt.Sprintf("broker %s: %v", by, why)})
	}
}

// SeenRecently reports whether it was called with this key within the time `every`. If not, it remembers this call.
func (r *Reporter) SeenRecently(key string, every time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock.Boot()
	if last, seen := r.recent[key]; seen && now-last < every {
		return true
	}
	if len(r.recent) >= QueueSize {
		clear(r.recent)
	}
	r.recent[key] = now
	return false
}

// RefusedRecently is SeenRecently for refusals. It also limits the refusals of one account, because some quote what
// the person typed and so differ each time.
func (r *Reporter) RefusedRecently(account statement.Account, why string) bool {
	if r.SeenRecently(string(account)+"\x00"+why, refusalPause) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.refusals) >= QueueSize {
		clear(r.refusals)
	}
	now := r.clock.Boot()
	recent := slices.DeleteFunc(r.refusals[account], func(at time.Duration) bool { return now-at >= refusalPause })
	full := len(recent) >= MaxRefusals
	if !full {
		recent = append(recent, now)
	}
	r.refusals[account] = recent
	return full
}

// PutUrgent is Put for a report that somebody waits for: Run writes the batch at once. Which reports overtake others
// in the spool depends on their kind alone.
func (r *Reporter) PutUrgent(report statement.Report) {
	r.Put(report)
	r.urgent.Set()
}

// Put queues a report and never waits.
func (r *Reporter) Put(report statement.Report) {
	if r.host.IsRemoved() {
		return // no broker takes reports of this machine
	}
	defer r.queued.Set()
	select {
	case r.Queue <- report:
	default:
		r.mu.Lock()
		defer r.mu.Unlock()
		if isKept(report.What) && len(r.overflow) < maxOverflow {
			r.overflow = append(r.overflow, report)
		} else {
			r.dropped++
		}
	}
}

// Run signs reports and writes them into the spool in batches until ctx ends. Then it writes what is still in the
// queue.
func (r *Reporter) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-r.queued:
			select { // reports that come meanwhile are written in the same batch
			case <-ctx.Done():
			case <-r.urgent:
			case <-r.clock.After(BatchPause):
			}
			r.WriteQueued()
		}
	}
	r.WriteQueued()
}

// WriteQueued signs all queued reports and writes them into the spool.
func (r *Reporter) WriteQueued() {
	r.writing.Lock()
	defer r.writing.Unlock()
	for len(r.Queue) > 0 {
		r.Write(<-r.Queue)
	}
	r.mu.Lock()
	late, dropped := r.overflow, r.dropped
	r.overflow, r.dropped = nil, 0
	r.mu.Unlock()
	for _, report := range late {
		r.Write(report)
	}
	if err := atomicfile.SyncDir(r.files.Path(spool.ReportDir)); err != nil {
		r.log.Error("reports not kept", "error", err)
	}
	if dropped > 0 {
		r.log.Error("reports dropped: more came at once than could be signed", "reports", dropped, "error",
			r.skipNumber())
	}
	r.Waiting.Set()
}

// Write signs a report and writes it into the spool. Sessions are logged only here, in batches: a line at each start
// would wake the journal beside every sudo.
func (r *Reporter) Write(report statement.Report) {
	if report.What == statement.SessionOpened || report.What == statement.SessionClosed {
		r.log.Info("session "+string(report.What), "session", report.Session, "grant", report.Grant, "service",
			report.Service,
			"account", report.Account, "at", report.At)
	}
	if err := r.store(report); err != nil && !errors.Is(err, errNoRoom) {
		r.log.Error("report not kept", "what", report.What, "session", report.Session, "error", err)
	}
}

func (r *Reporter) store(report statement.Report) error {
	head, err := r.host.NewHead(statement.KindReport, Life)
	if err != nil {
		return err
	}
	if report.At <= 0 { // its source has no time: it could not be signed, and would leave a gap
		report.At = head.Created
	}
	r.files.Lock()
	defer r.files.Unlock()
	if err := r.checkShare(report); err != nil {
		return err
	}
	if err := r.checkRoom(report.What); err != nil {
		return err
	}
	return r.write(report, head)
}

// write numbers and signs a report and writes it into the spool. The caller holds the spool's lock.
func (r *Reporter) write(report statement.Report, head statement.Head) (err error) {
	if report.Sequence, err = r.files.NextSequence(1 + len(r.Queue)); err != nil {
		return err
	}
	report.Head, report.Why = head, text.Shorten(text.Printable(report.Why), statement.MaxReason)
	report.Log, report.Epoch = r.host.SeenRecord()
	proof, err := statement.Sign(report, r.Signer)
	if err != nil {
		return err
	}
	data, err := json.Marshal(proof)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteNoDirSync(r.files.Path(spool.ReportDir, string(fileOf(report))), data,
		0o600); err != nil {
		return err
	}
	r.Count++
	if isUrgent(report.What) {
		r.urgentWritten.Store(true)
	}
	return nil
}
