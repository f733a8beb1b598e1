package notify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// Cluster is what a Notifier needs of the cluster.
type Cluster interface {
	// Leads reports whether this broker believes that it is the leader.
	Leads() bool
	// ReadLinearizableAsLeader calls fn with the state, if a majority confirms that this broker leads.
	ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error
	// OthersDeliveries returns other brokers' delivery progress. A follower gets the leader's, and the leader gets that
	// of every reachable broker.
	OthersDeliveries(ctx context.Context) []api.Deliveries
}

// Config is what a Notifier needs.
type Config struct {
	Destinations []Destination
	SIEMExports  []SIEMExport
	Credentials  string // $CREDENTIALS_DIRECTORY
	File         string // where each destination's delivery progress is saved
	History      *history.History
	Cluster      Cluster
	Now          func() statement.Time
	Log          *slog.Logger
}

// Notifier delivers messages to all destinations while this broker is the leader.
type Notifier struct {
	Config
	routes  map[string]route
	invalid map[string]error
	cursors cursors
}

// copyEvery is how often delivery progress is saved and copied between brokers. After a failover, the messages of
// roughly the last interval are sent again.
const copyEvery = 500 * time.Millisecond

// New returns a Notifier for the configured destinations.
//
// A misconfigured destination does not make New fail, because a broker that refused to start would lock users out. The
// problem is logged and shown by Notifier.Deliveries, and the destination's messages are kept until it is fixed.
func New(c Config) *Notifier {
	n := &Notifier{Config: c, routes: map[string]route{}, invalid: map[string]error{}}
	var names []string
	add := func(e Endpoint, prepare func(credentials) (route, error)) {
		name := e.Name
		r, err := prepare(credentials(c.Credentials))
		if name == "" || slices.Contains(names, name) {
			name = fmt.Sprintf("address %d", len(names)+1)
			err = errors.New("name is missing or used twice")
		}
		names = append(names, name)
		if err != nil {
			n.invalid[name] = err
			c.Log.Error("NOTIFY: this destination in broker.yaml is invalid and will receive no messages", "address", name, "error", err)
			return
		}
		r.checksum = e.checksum(credentials(c.Credentials), r.filter)
		n.routes[name] = r
	}

	for _, a := range c.Destinations {
		add(a.Endpoint, a.route)
	}
	for _, f := range c.SIEMExports {
		add(f.Endpoint, f.route)
	}

	if err := n.cursors.load(c.File, names, c.Now()); err != nil {
		c.Log.Error("NOTIFY: cannot read deliveries.json; unsent messages are lost unless another broker has its copy", "error", err)
	}
	for i, f := range c.SIEMExports {
		if f.Start == startBeginning {
			n.cursors.startAtBeginning(names[len(c.Destinations)+i])
		}
	}
	return n
}

// Deliveries returns each destination's delivery progress, as this broker knows it.
func (n *Notifier) Deliveries() api.Deliveries {
	all := n.cursors.copy()
	invalid := maps.Clone(n.invalid)
	n.History.WithDetector(func(d *alert.Detector) {
		for name, r := range n.routes {
			delivery := all[name]
			delivery.Checksum = r.checksum
			all[name] = delivery
			if _, known := d.Document().Issuers[statement.IssuerName(r.issuer)]; r.issuer != "" && !r.perPerson {
				invalid[name] = errors.New("issuer requires {person} in the URL")
			} else if r.issuer != "" && !known && d.Events > 0 {
				invalid[name] = fmt.Errorf("issuer: the policy has no issuer %q", r.issuer)
			}
			for _, role := range r.roles {
				if _, known := d.Document().Roles[statement.RoleName(role)]; !known && d.Events > 0 {
					invalid[name] = fmt.Errorf("roles: the policy has no role %q", role)
				}
			}
		}
	})

	for name, err := range invalid {
		d := all[name]
		d.Error = "broker.yaml: " + err.Error()
		d.Invalid = true
		all[name] = d
	}
	return all
}

// Run keeps the delivery progress in sync with the other brokers, and delivers messages whenever this broker is the
// leader, until ctx ends.
func (n *Notifier) Run(ctx context.Context) {
	for len(n.cursors.copy()) > 0 && ctx.Err() == nil {
		var epoch fsm.Epoch
		leads := n.Cluster.ReadLinearizableAsLeader(ctx, func(s *fsm.State) { epoch = s.Epoch() }) == nil &&
			n.History.CatchUp(ctx) == nil
		for _, theirs := range n.Cluster.OthersDeliveries(ctx) {
			n.cursors.merge(theirs, n.History.End())
		}
		if leads {
			n.serve(ctx, epoch)
		}
		n.save()
		backoff.Sleep(ctx, copyEvery)
	}
}

// serve runs a queue for each destination while this broker is the leader.
func (n *Notifier) serve(ctx context.Context, epoch fsm.Epoch) {
	var queues sync.WaitGroup
	defer queues.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	for name, r := range n.routes {
		q := &queue{Notifier: n, route: r, name: name, epoch: epoch, retries: map[recipient]retry{}}
		if !r.isSIEMExport() {
			q.patience = readEvery
		}
		queues.Go(func() { q.run(ctx) })
	}

	for ctx.Err() == nil && n.Cluster.Leads() {
		n.save()
		backoff.Sleep(ctx, copyEvery)
	}
}

func (n *Notifier) save() {
	if err := n.cursors.save(n.File); err != nil {
		n.Log.Warn("NOTIFY: cannot save deliveries.json; messages may be sent twice after a restart", "error", err)
	}
}
