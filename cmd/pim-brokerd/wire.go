package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	_ "time/tzdata" // a role's working hours name a time zone, and this machine may have no zone database

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/errgroup"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/server"
	"pim-ssh/broker/server/mailbox"
	"pim-ssh/broker/server/publish"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cluster"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/storage/forecast"
	"pim-ssh/cluster/transport"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/cmd/pim-brokerd/metrics"
)

const (
	sweepEvery   = 2 * time.Second // how often expiries are logged; hosts enforce them independently
	readyTimeout = 5 * time.Second // how long startup waits for a majority before it warns and continues
	statusEvery  = 500 * time.Millisecond
)

// heapFloor is the size of a heap ballast, which is allocated and never touched. With a heap of only a few MB, Go would
// collect garbage many times a second.
const heapFloor = 32 << 20

// runCommand serves until it is stopped, or until the node fails.
func runCommand(flags *flag.FlagSet) program.Action {
	file := configFlag(flags)
	return func(ctx context.Context, _ []string) error {
		c, err := readConfig(*file)
		if err != nil {
			return err
		}

		if isInvited(c.Dir) {
			if err := waitForPolicy(ctx, c, notifyReady); err != nil || ctx.Err() != nil {
				return err
			}
			if c, err = readConfig(*file); err != nil { // setup may have renamed the broker meanwhile
				return err
			}
		}

		listener, err := listenAt(ctx, c.Listen)
		if ctx.Err() != nil { // a stop is not a failure
			return nil
		}
		if err != nil {
			return err
		}
		defer listener.Close()
		return serve(ctx, c, listener, func(*cluster.Node) error { return notifyReady() })
	}
}

func notifyReady() error {
	_, err := daemon.SdNotify(false, daemon.SdNotifyReady)
	return err
}

// secrets are this broker's private keys.
type secrets struct {
	identity    identity
	certificate tls.Certificate
	ca          ssh.Signer
	log         ssh.Signer // signs the audit log's checkpoints
}

func readSecrets(c config) (secrets, error) {
	if info, err := os.Stat(c.Dir); err != nil || info.Mode().Perm()&0o077 != 0 {
		return secrets{}, errors.Join(err, fmt.Errorf("%s must be a directory that only its owner can access; run: "+
			"chmod 700 %s", c.Dir, c.Dir))
	}

	id, err := readIdentity(filepath.Join(c.Dir, identityFile))
	if err != nil {
		return secrets{}, err
	}
	certificate, err := api.SelfSigned(rand.Reader, id.private)
	if err != nil {
		return secrets{}, err
	}
	ca, err := signer.Open(c.CA)
	if err != nil {
		return secrets{}, err
	}
	log, err := signer.Open(c.Log)
	return secrets{id, certificate, ca, log}, err
}

// member is one running broker.
type member struct {
	name    statement.BrokerName
	config  config
	secrets secrets
	front   *server.Listener
	calls   *api.Peers
	disk    *forecast.Disk
	chunks  *recordingstore.Store        // nil if the recording store could not be opened
	node    atomic.Pointer[cluster.Node] // nil until cluster.Open has returned
	log     *slog.Logger
}

// serve runs a broker on listener until ctx ends. It calls ready once the broker has started answering requests.
func serve(ctx context.Context, c config, listener net.Listener, ready func(*cluster.Node) error) error {
	syscall.Umask(0o077)
	defer runtime.KeepAlive(make([]byte, heapFloor))
	held, err := readSecrets(c)
	if err != nil {
		return err
	}
	m := &member{name: c.Name, config: c, secrets: held, disk: forecast.Open(c.Dir, clock),
		calls: api.NewPeers(&held.certificate), log: program.NewLog()}
	defer m.calls.Close()

	isIntact, err := preflight(ctx, c.Dir)
	if err != nil {
		return withAdvice(err)
	}

	m.front = server.NewListener(listener, api.ServerTLS(held.certificate, m.brokers), m.log)
	node, err := cluster.Open(cluster.Config{
		Name: c.Name, Dir: c.Dir, Now: clock, Log: program.Stderr(), PassedPreflight: isIntact,
		Network: transport.Network{Listener: m.front.Raft(), Dial: m.dial, Identify: m.identify, Peers: m},
	})
	if errors.Is(err, storage.ErrEmpty) {
		return fmt.Errorf("%w; run pim-brokerd bootstrap CHAINFILE to start a new cluster, or pim-brokerd join "+
			"CHAINFILE to join an existing one", err)
	}
	if err != nil {
		return withAdvice(err)
	}

	m.node.Store(node)
	return withAdvice(errors.Join(m.run(ctx, node, ready), node.Close()))
}

// run starts all of the broker's components, and stops them all if one fails. On a stop signal, it transfers leadership
// before it stops serving.
func (m *member) run(stopSignal context.Context, node *cluster.Node, ready func(*cluster.Node) error) error {
	running, stop := context.WithCancel(context.WithoutCancel(stopSignal))
	defer stop()
	parts, ctx := errgroup.WithContext(running)

	published := make(chan struct{})
	publisher := &publish.Publisher{Dir: filepath.Join(m.config.Dir, auditLogDir), Key: m.secrets.log, Events: node,
		Bundles: node, Log: m.log, Others: m.othersTiles, Published: published}
	oversight := newOversight(m, os.Getenv("CREDENTIALS_DIRECTORY"))
	decisions := metrics.NewTimedCluster(node)
	m.chunks = m.openChunkStore()
	srv := server.New(server.Config{Cluster: decisions, Peer: m, Peers: m.calls, Member: m, CA: m.secrets.ca,
		Identity: m.secrets.identity.public, Seal: m.secrets.identity.unseal,
		AuditLog: publisher.Read, OwnAuditLog: publisher.ReadOwn, Now: clock, Random: rand.Reader, Log: m.log,
		FormerSeals: m.formerSeals(), History: oversight.history.History,
		Deliveries: oversight.notifier.Deliveries, Chunks: m.chunks, Published: published,
		Mailboxes: mailbox.Open(filepath.Join(m.config.Dir, "mailboxes"))})
	sweep := &server.Sweep{Cluster: node, Now: clock, Every: sweepEvery, Log: m.log}

	parts.Go(func() error { return m.front.Run(ctx) })
	parts.Go(func() error { return srv.Serve(ctx, m.front.HTTP()) })
	parts.Go(func() error { return m.announce(ctx, node, ready) })
	parts.Go(func() error { return waitForFailure(ctx, node) })
	parts.Go(func() error { return m.stopIfClone(ctx) })
	parts.Go(func() error { defer stop(); return m.handOverAtStop(stopSignal, ctx, node) })
	for _, run := range []func(context.Context){ // These background jobs log their own errors and keep running.
		sweep.Run, srv.ResealSeeds, srv.FetchProviderKeys, publisher.Run, oversight.history.Run, oversight.writeJournal,
		oversight.notifier.Run, oversight.exporter(srv, decisions).Run, m.reportStatus, srv.DropSilentHosts,
		srv.WarnOfFillingDisks, func(ctx context.Context) { m.disk.Run(ctx, m.log) },
		srv.MaintainChunks, srv.SumRefusals, publisher.FetchOldTiles,
		func(ctx context.Context) {
			node.DropArchived(ctx, readers{publisher, oversight.history, oversight.notifier})
		},
	} {
		parts.Go(func() error { run(ctx); return nil })
	}

	err := parts.Wait()
	m.log.Info("stopped", "malformed_requests", srv.Malformed())
	return err
}

// waitForFailure returns when the node has failed, or at the end of ctx.
func waitForFailure(ctx context.Context, node *cluster.Node) error {
	select {
	case <-node.Failed():
		return node.Err()
	case <-ctx.Done():
		return nil
	}
}

// handOverAtStop waits for the stop signal and transfers leadership. The broker stops even if the transfer fails.
func (m *member) handOverAtStop(stopSignal, ctx context.Context, node *cluster.Node) error {
	select {
	case <-stopSignal.Done():
	case <-ctx.Done():
		return nil
	}
	_, err := daemon.SdNotify(false, daemon.SdNotifyStopping)
	if err := node.HandOver(); err != nil {
		m.log.Warn("stopping as the leader; the other brokers will hold an election", "error", err)
	}
	return err
}

// announce calls ready once the cluster answers. If there are several brokers, it calls ready after readyTimeout even
// without a majority. That is because systemctl start blocks until then, and an admin may be starting the brokers one
// after another.
func (m *member) announce(ctx context.Context, node *cluster.Node, ready func(*cluster.Node) error) error {
	chain := node.Chain()
	patience := ctx
	if len(chain.Current().Brokers) > 1 {
		limited, cancel := context.WithTimeout(ctx, readyTimeout)
		defer cancel()
		patience = limited
	}
	err := node.Ready(patience)
	if node.Err() != nil || ctx.Err() != nil {
		return node.Err()
	}

	chain = node.Chain()
	listed := chain.Current().Brokers[m.name]
	ca, _ := statement.KeyOf(m.secrets.ca.PublicKey())
	log, _ := statement.KeyOf(m.secrets.log.PublicKey())
	if listed.Identity != m.secrets.identity.public || listed.Seal != m.secrets.identity.seal || listed.CA != ca || listed.Log != log {
		m.log.Error("this broker's keys do not match the ones in the policy", "broker", m.name, "hint",
			"a steward must sign a policy with the lines that pim-brokerd init prints")
	}
	if err != nil {
		m.log.Warn("listening, but a majority of the brokers is not reachable yet", "broker", m.name, "error", err,
			"hint", m.waitingHint(node))
	}

	m.log.Info("ready", "broker", m.name, "address", m.front.HTTP().Addr(), "deployment", chain.Deployment(), "policy",
		chain.Ref().Revision)
	return ready(node)
}

// waitingHint returns advice for the admin while this broker cannot reach a majority of the brokers.
func (m *member) waitingHint(node *cluster.Node) string {
	for name, refusal := range node.Refusals() {
		return fmt.Sprintf("%s says: %s", name, refusal.Why)
	}
	return "start the other brokers; each must be bootstrapped or restored from the same file"
}

// reportStatus shows in `systemctl status` who leads, as far as this broker knows.
func (m *member) reportStatus(ctx context.Context) {
	node := m.node.Load()
	said := ""
	for {
		now := statusOf(m.name, node.Leader(), node.Refusals())
		if node.Low() {
			now += "; its disk is almost full"
		}
		if now != said {
			said = now
			_, _ = daemon.SdNotify(false, "STATUS="+now) // only informational
		}
		if !backoff.Sleep(ctx, statusEvery) {
			return
		}
	}
}

// statusOf returns the unit's StatusText. Do not reword it: scripts look for "leads" to find the leader.
func statusOf(own, leader statement.BrokerName, refusals map[statement.BrokerName]transport.Refusal) string {
	status := "follows " + string(leader)
	switch leader {
	case "":
		status = "no broker leads"
	case own:
		status = "leads"
	}
	for _, name := range lists.SortedKeys(refusals) {
		status += fmt.Sprintf("; %s says: %s", name, refusals[name].Why)
	}
	return status
}
