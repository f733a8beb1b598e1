package metrics

import (
	"context"
	"iter"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/server/notify"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/storage/forecast"
	"pim-ssh/cmd/internal/exporter"
)

// Broker is the parts of a running broker that metrics are read from.
type Broker struct {
	Version, Dir string
	Now          func() statement.Time
	Leads        func() bool
	JournalUsed  func() float64 // how full the queue for the journal is, from 0 to 1

	Node       *cluster.Node
	Server     *server.Server
	Listener   *server.Listener
	Disk       *forecast.Disk
	Recordings *recordingstore.Store // nil if the recording store could not be opened
	History    *history.History
	Notifier   *notify.Notifier
	Events     Events
	Decisions  TimedCluster

	causes exporter.LabelValues // caps the number of distinct values in the metric label that says why a host refuses grants
}

// Exporter returns the server of the broker's metrics and health checks.
func (b *Broker) Exporter(config exporter.Config, log *slog.Logger) exporter.Server {
	node := b.Node
	scrape := func(s exporter.Scrape) {
		s.Add("pim_broker_build_info", "The version of pim-brokerd.", 1, "version", b.Version)
		s.Flag("pim_broker_leader", "Whether this broker is the leader.", b.Leads())
		s.Flag("pim_broker_disk_low", "Whether the disk is almost full.", node.Low())
		if room, known := b.Disk.Forecast(); known {
			s.Add("pim_broker_disk_room_seconds", "Time until the disk is full at last week's growth rate, rounded "+
				"to whole days.",
				float64(room.Days())*float64(statement.Day))
			s.Add("pim_broker_disk_growth_bytes", "Daily growth of disk usage.", float64(room.PerDay))
		}
		s.Add("pim_broker_record_first_event", "Index of the oldest audit log event that this broker still stores.", float64(node.First()))
		s.Flag("pim_broker_drop_failing", "Whether this broker is failing to drop archived events.", node.WhyNotDropped() != "")
		s.Add("pim_broker_hosts_connected", "Hosts connected to this broker.", float64(b.Server.ConnectedHosts()))
		s.Add("pim_broker_malformed_total", "API calls that were malformed or had an invalid signature.", float64(b.Server.Malformed()))
		s.Add("pim_broker_signatures_total", "Signatures verified.", float64(statement.Verifications()))
		b.scrapeState(s)
		for name, failing := range b.Server.FailingIssuers() {
			s.Flag("pim_broker_issuer_failing", "Whether the leader's last attempt to fetch the identity provider's "+
				"keys failed.", failing, "issuer", string(name))
		}
		b.scrapeAlerts(s)
		b.scrapeLimits(s)
	}
	return exporter.Server{Config: config, Log: log,
		Collectors: []prometheus.Collector{exporter.Func(scrape), b.Events.events, b.Events.alerts, b.Decisions.seconds},
		Ready:      func(ctx context.Context) error { return node.ReadLinearizable(ctx, func(*fsm.State) {}) }}
}

// scrapeState emits the metrics of the replicated state. Work that grows with the number of hosts is done outside the
// state's lock.
func (b *Broker) scrapeState(s exporter.Scrape) {
	var doc *policy.Document
	var hosts fsm.HostList
	var requests []*fsm.Request
	var ends iter.Seq[fsm.EarlyEnd]
	var events uint64
	var reviews int
	now := b.Now()
	// Ignore the error. The read fails only if the raft node has failed, and then the broker is about to stop.
	_ = b.Node.ReadStaleUnsynced(func(state *fsm.State) {
		doc = state.Chain().Current()
		events = state.Index()
		hosts = state.HostList()
		requests = state.OpenRequests()
		reviews = len(state.Reviews()) + len(state.BreakglassSessions())
		ends = state.UnconfirmedEnds(now, func(*fsm.Request) bool { return true })
	})
	if events == 0 {
		return
	}

	var pending, active, oldest, enforcing, findings float64
	for _, r := range requests {
		if r.StateAt(now) == broker.StatePending {
			pending++
			oldest = max(oldest, float64(now-r.FiledAt))
		} else if r.Grant != nil && r.Grant.Phase(now) == broker.PhaseActive {
			active++
		}
	}
	for h := range hosts.All() {
		if h.Readiness != nil && h.Readiness.Mode == statement.Enforcing {
			enforcing++
			findings += float64(min(h.Readiness.Items, 1))
		}
	}

	s.Add("pim_broker_record_events", "Events in the audit log.", float64(events))
	s.Add("pim_broker_policy_expiry_timestamp_seconds", "When the policy expires.", float64(doc.Expires))
	s.Add("pim_broker_requests_pending", "Requests waiting for approval.", pending)
	s.Add("pim_broker_oldest_request_seconds", "How long the oldest pending request has been waiting.", oldest)
	s.Add("pim_broker_grants_active", "Active grants.", active)
	s.Add("pim_broker_reviews_open", "Grants, break-glass sessions and console sessions waiting for review.",
		float64(reviews))
	s.Add("pim_broker_hosts_enrolled", "Enrolled hosts.", float64(hosts.Len()))
	s.Add("pim_broker_hosts_enforcing", "Hosts in enforce mode, according to their last report.", enforcing)
	s.Add("pim_broker_hosts_with_findings", "Hosts in enforce mode that have findings.", findings)
	scrapeRevocations(s, slices.Collect(ends))
	b.scrapeHosts(s, doc, slices.Collect(hosts.All()))
}

// scrapeRevocations counts hosts and does not name them, because anybody who reaches the port can read the metrics.
func scrapeRevocations(s exporter.Scrape, ends []fsm.EarlyEnd) {
	var until statement.Time
	hosts := map[fsm.Listing]map[statement.HostName]bool{fsm.HostEnrolled: {}, fsm.HostDropped: {}, fsm.HostRemoved: {}}
	for _, end := range ends {
		until = max(until, end.Until)
		for _, host := range end.Unconfirmed {
			hosts[host.Listing][host.Name] = true
		}
	}
	s.Add("pim_broker_revocations_unconfirmed", "Grants that ended early and may still have sessions on a host that "+
		"has not confirmed the end.", float64(len(ends)))
	s.Add("pim_broker_unconfirmed_until_timestamp_seconds", "When the last of those sessions ends at the latest; 0 if "+
		"there are none.", float64(until))
	for listing, names := range hosts {
		s.Add("pim_broker_hosts_unconfirmed", "Hosts that have not confirmed the early end of a grant.", float64(len(names)),
			"listing", string(listing))
	}
}

// scrapeHosts emits metrics from the status that hosts report, whichever broker they are connected to.
func (b *Broker) scrapeHosts(s exporter.Scrape, doc *policy.Document, hosts []*fsm.EnrolledHost) {
	var granting float64
	refusing := map[string]float64{hoststate.SilentID: 0}
	for _, host := range b.Server.HostStates(context.Background(), doc, hosts) {
		if cause, refuses := host.State.Refusal(); refuses {
			refusing[b.causes.Of(cause.ID)]++
		} else if host.State.Granting() {
			granting++
		}
	}
	s.Add("pim_broker_hosts_granting", "Hosts that report that they are ready to start a grant.", granting)
	for id, n := range refusing {
		s.Add("pim_broker_hosts_refusing", "Hosts that would currently refuse a grant, by primary cause.", n, "id", id)
	}
}

func (b *Broker) scrapeAlerts(s exporter.Scrape) {
	open := map[policy.Severity]float64{policy.Info: 0, policy.Warning: 0, policy.Critical: 0}
	b.History.WithDetector(func(d *alert.Detector) {
		for _, a := range d.Alerts {
			if a.IsOpen() {
				open[a.Severity]++
			}
		}
	})
	for severity, n := range open {
		s.Add("pim_broker_alerts_open", "Unacknowledged alerts.", n, "severity", string(severity))
	}
	for name, d := range b.Notifier.Deliveries() {
		s.Add("pim_broker_notify_sent_total", "Notifications delivered.", float64(d.Sent), "address", name)
		s.Add("pim_broker_notify_given_up_total", "Notifications dropped because they could not be delivered.", float64(d.Lost), "address", name)
		s.Flag("pim_broker_notify_failing", "Whether the last delivery attempt failed.", d.Error != "", "address", name)
	}
}
