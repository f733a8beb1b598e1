//go:build root

package agent

import (
	"cmp"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/storage/reserve"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/uplinktest"
)

// machine is a host on which a test starts agents.
type machine struct {
	*hosttest.Machine
	visudo        string   // if set, the path of a replacement for visudo
	brokerAddress string   // the broker's address; if empty, the agent reaches no broker
	runDir        string   // if set, it is used instead of Dir/run
	clients       []string // the paths of container clients
	runSpace      *reserve.Headroom
	reportsRunDir string // if set, the reporter keeps copies of unsaved reports here
	limits        ledger.Limits
	records       bool  // give the agent a sealer for recordings, which is not started
	units         Units // Machine.Units, or the real systemd

	trees []system.Hierarchy // the hierarchies in which the units have their cgroups
}

func newMachine(t testing.TB, d *brokertest.Deployment) *machine {
	t.Helper()
	m := hosttest.NewMachine(t, d)
	return &machine{Machine: m, units: m.Units, trees: m.Units.Trees, limits: ledger.DefaultLimits()}
}

const stemForTests = broker.Stem("abcdefghijklmnopqrstuvwx27")

// testAgent is an agent with the real ledger, follower and reporter, wired as in pim-hostd.
type testAgent struct {
	*Agent
	follower *follow.Follower
	reporter *report.Reporter
	sealer   *sealing.Sealer  // nil unless machine.records is set
	receiver *ledger.Receiver // the test sends frames here, as a broker would
}

// newAgent returns an agent that has recovered its saved state. Its loop does not run, so tests call reconcile.
func (m *machine) newAgent(clocks clock.Clock, log *slog.Logger) (*testAgent, error) {
	m.T.Helper()
	files := m.AgentDir()
	runDir := cmp.Or(m.runDir, filepath.Join(m.Dir, "run"))
	l, err := ledger.Open(ledger.Config{AgentDir: files, RunDir: runDir, EnforcingDir: filepath.Join(m.Dir, "enforcing"),
		MachineID: hosttest.MachineID, BootID: m.BootID, Limits: m.limits, Clock: clocks, Random: rand.Reader, Log: log,
		KeyFetcher: m.KeyFetcher()})
	if err != nil {
		return nil, err
	}
	m.T.Cleanup(func() { _ = l.Close() })
	a := &testAgent{}
	if a.reporter, err = report.New(report.Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files, Clock: clocks, Log: log,
		RunDir: m.reportsRunDir}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	a.receiver = l.NewReceiver(a.reporter, func(statement.Restore, uint64) {})
	var recorder Recorder
	var pieces follow.Chunks
	if m.records {
		if a.sealer, err = sealing.New(sealing.Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files,
			Socket: new(net.UnixListener), Clock: clocks, Log: log}); err != nil {
			return nil, errors.Join(err, l.Close())
		}
		recorder = a.sealer
		pieces = a.sealer
	}
	a.follower = follow.New(follow.Config{Ledger: l, AgentDir: files, Reports: a.reporter, Uplink: uplinktest.Start(m.T),
		Broker: cmp.Or(m.brokerAddress, "127.0.0.1:1"), MachineID: hosttest.MachineID, HostKeys: hosttest.ReadHostKeys,
		Chunks: pieces, Clock: clocks, Log: log})
	a.Agent, err = New(m.T.Context(), Config{
		Recorder: recorder, ContainerClients: m.clients,
		Ledger: l, AgentDir: files, Observer: a.reporter, Connection: a.follower, Units: m.units, Names: m.NameService(),
		Tools: sudoers.Tools{Visudo: cmp.Or(m.visudo, "/usr/sbin/visudo"), Cvtsudoers: "/usr/bin/cvtsudoers"},
		Clock: clocks, Log: log, RunDir: runDir, RunSpace: m.runSpace, BootID: m.BootID, OwnProcs: m.ownProcs(), Helper: hosttest.HelperUID,
		Lookup: hosttest.LookupUID, Exempt: func() []statement.Account { return []statement.Account{"backup"} },
	})
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return a, nil
}

func (m *machine) startAgent() *testAgent {
	m.T.Helper()
	a, err := m.newAgent(m.Clock.Clock(), m.Log.Logger())
	if err != nil {
		m.T.Fatal(err)
	}
	return a
}

// Close releases the ledger's lock, so that the next agent can start.
func (a *testAgent) Close() error { return a.ledger.Close() }

// take gives the ledger a frame. It returns an error if the ledger refuses the frame or skips it.
func (a *testAgent) take(frame watch.Frame) error {
	before := a.ledger.Warnings()
	err := a.send(frame)
	for _, f := range a.ledger.Warnings() {
		if f.ID == finding.FrameSkipped && !slices.Contains(before, f) {
			return errors.New(f.What)
		}
	}
	return err
}

func (a *testAgent) send(frame watch.Frame) error {
	return a.receiver.NewStream(false, nil).Take(frame)
}

func (a *testAgent) takeGrant(d broker.Dossier) error   { return a.take(watch.Frame{Dossier: &d}) }
func (a *testAgent) takePolicy(p statement.Proof) error { return a.take(watch.Frame{Policy: &p}) }
func (a *testAgent) takeBeat(at statement.Time) error   { return a.take(watch.Frame{Beat: at}) }

func (a *testAgent) takeEnded(request statement.Hash, t storage.Tombstone) error {
	return a.take(watch.Frame{Ended: &watch.EndedFrame{Request: request, How: broker.EndedHow(t.How), At: t.At}})
}

// forkPolicy sends the agent two different revisions with the same number, which makes it stop granting access.
func (m *machine) forkPolicy(a *testAgent) {
	m.T.Helper()
	for _, operator := range []statement.Person{"gwen", "bob"} {
		next := hosttest.NextRevision(m.Deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{operator} })
		if err := a.takePolicy(next.Proofs()[1]); err != nil {
			m.T.Fatal(err)
		}
	}
	if a.Snapshot().Stopped == nil {
		m.T.Fatal("the host still grants access after a fork")
	}
}

// reportsOf returns the agent's queued reports, which no broker has accepted yet.
func (m *machine) reportsOf(a *testAgent) []statement.Report {
	m.T.Helper()
	a.reporter.Flush()
	return m.Reports()
}

func (m *machine) ownProcs() string {
	m.T.Helper()
	path, err := OwnProcs(m.trees)
	if err != nil {
		m.T.Fatal(err)
	}
	return path
}

// onOwnDisk moves the state directory to a tmpfs of 4 MiB, which a test can fill or unmount. The run directory stays
// elsewhere, as on a real host. The returned start function starts an agent and runs its loop once.
func (m *machine) onOwnDisk() (disk string, start func() *testAgent) {
	m.T.Helper()
	disk = filepath.Join(m.Dir, "disk")
	err := errors.Join(os.Mkdir(disk, 0o700), unix.Mount("tmpfs", disk, "tmpfs", 0, "size=4m"),
		os.CopyFS(filepath.Join(disk, "host"), os.DirFS(filepath.Join(m.Dir, "host"))))
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	m.Dir = disk
	m.runDir = filepath.Join(m.T.TempDir(), "run")
	m.Units.Sudoers = filepath.Join(m.runDir, sudoersDir)
	return disk, func() *testAgent {
		m.T.Helper()
		a := m.startAgent()
		a.reconcile(m.T.Context())
		return a
	}
}

// startWithGrant starts an agent that has opened a db-admin grant for alice.
func (m *machine) startWithGrant(d *brokertest.Deployment) (*testAgent, broker.Stem, system.Cgroup) {
	m.T.Helper()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(m.T.Context())
	cgroup, exists := a.cgroupOf(stem)
	if !exists {
		m.T.Fatalf("the grant has no cgroup\n%s", m.Log)
	}
	return a, stem, cgroup
}
