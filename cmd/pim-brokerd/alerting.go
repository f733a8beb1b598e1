package main

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/server/notify"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/exporter"
	"pim-ssh/cmd/pim-brokerd/metrics"
)

// maxJournalLines is the size of the queue for the journal. Further lines are dropped and counted, so that a hung
// journal cannot block the broker.
const maxJournalLines = 8192

// oversight groups the components that report events to users: the history with its alerts, the journal and the
// notifier.
type oversight struct {
	*member
	started  statement.Time
	counts   metrics.Events
	lines    chan summary.Event // events to write to the systemd journal; queued because writing may block
	dropped  atomic.Uint64
	history  history.Runner
	notifier *notify.Notifier
}

func newOversight(m *member, credentials string) *oversight {
	node := m.node.Load()
	o := &oversight{member: m, started: clock(), counts: metrics.NewEvents(), lines: make(chan summary.Event, maxJournalLines)}
	o.history = history.Runner{History: history.New(node, o.observe), File: filepath.Join(m.config.Dir, historyFile),
		Cluster: node, Others: m.othersHistories, Now: clock, Log: m.log}
	if err := o.history.Load(o.history.File); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.log.Warn("cannot use the history file; rebuilding it", "error", err)
	}
	o.notifier = notify.New(notify.Config{Destinations: m.config.Notify, SIEMExports: m.config.Feed, Credentials: credentials,
		File: filepath.Join(m.config.Dir, cursorsFile), History: o.history.History, Cluster: m, Now: clock, Log: m.log})
	return o
}

// exporter returns the server of this broker's metrics.
func (o *oversight) exporter(srv *server.Server, decisions metrics.TimedCluster) exporter.Server {
	broker := &metrics.Broker{Version: version, Dir: o.config.Dir, Now: clock, Leads: o.Leads,
		JournalUsed: func() float64 { return float64(len(o.lines)) / float64(cap(o.lines)) },
		Node:        o.node.Load(), Server: srv, Listener: o.front, Disk: o.disk, Recordings: o.chunks,
		History: o.history.History, Notifier: o.notifier, Events: o.counts, Decisions: decisions}
	return broker.Exporter(o.config.Metrics, o.log)
}

// loggedFor is how long before the broker's start an event may have happened and still be written to the systemd
// journal. Rebuilding the audit log's index replays all events, so without this limit they would all be logged again.
const loggedFor statement.Seconds = 3600

// observe counts an event or alert in the metrics, and queues it for the systemd journal. Host reports that are not about
// a grant are kept out of the journal, because every host sends some daily, and there may be ten thousand hosts.
func (o *oversight) observe(row summary.Event) {
	if row.At >= o.started {
		o.counts.Count(row)
	}
	if row.At < o.started.Add(-loggedFor) || (row.Kind == "HostReported" && row.Request == "") {
		return
	}
	select {
	case o.lines <- row:
	default:
		o.dropped.Add(1)
	}
}

func (o *oversight) writeJournal(ctx context.Context) {
	for ctx.Err() == nil || len(o.lines) > 0 {
		select {
		case <-ctx.Done():
		case row := <-o.lines:
			o.logRow(row)
		}
		if len(o.lines) == 0 && o.dropped.Load() > 0 {
			o.log.Warn("the journal was too slow; some events were not logged", "events", o.dropped.Swap(0), "hint",
				"pim-ssh alerts; pim-ssh audit list")
		}
	}
}

func (o *oversight) logRow(row summary.Event) {
	level := slog.LevelInfo
	text := text.Shorten(row.Sentence(), statement.MaxCommand)
	if row.Severity.AtLeast(policy.Warning) {
		level = slog.LevelWarn
		text = "ALARM: " + text
	}

	attrs := []slog.Attr{slog.String("event", string(row.Kind)), slog.String("id", row.ID),
		slog.String("detail", row.Detail), slog.String("request", string(row.Request)),
		slog.String("person", string(row.Person)), slog.String("why", row.Why), slog.String("hint", row.Next)}
	if len(row.Hosts) == 1 {
		attrs = append(attrs, slog.String("host", string(row.Hosts[0])))
	}
	attrs = slices.DeleteFunc(attrs, func(a slog.Attr) bool { return a.Value.String() == "" })
	o.log.LogAttrs(context.Background(), level, text, attrs...)
}

// Leads reports whether this broker leads, as far as it knows.
func (m *member) Leads() bool { return m.node.Load().Leader() == m.name }

// OthersDeliveries returns how far other brokers have got in delivering notifications. A follower asks only the leader,
// and the leader asks all others.
func (m *member) OthersDeliveries(ctx context.Context) []api.Deliveries {
	var all []api.Deliveries
	leader := m.node.Load().Leader()
	for name, listed := range m.listed() {
		if name == m.name || (name != leader && leader != m.name) {
			continue
		}
		if theirs, err := m.calls.Deliveries(ctx, listed); err == nil {
			all = append(all, theirs)
		}
	}
	return all
}
