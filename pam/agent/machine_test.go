package agent

import (
	"cmp"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-json-experiment/json"
	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/report"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/uplinktest"
)

// machine is a host on which a test starts agents.
type machine struct {
	*hosttest.Machine
	visudo        string // another program in its place
	brokerAddress string // the broker; nobody when empty
}

func newMachine(t testing.TB, d *brokertest.Deployment) *machine {
	t.Helper()
	return &machine{Machine: hosttest.NewMachine(t, d)}
}

const stemForTests = broker.Stem("abcdefghijklmnopqrstuvwx27")

func (m *machine) config() Config {
	return Config{
		Spool: m.Spool(), RunDir: filepath.Join(m.Dir, "run"), EnforcingDir: filepath.Join(m.Dir, "enforcing"),
		MachineID: HashMachineID("m1"),
		BootID:    m.BootID, Clock: m.Clock.Clock(), Random: rand.Reader, Log: m.Log.Logger(), Units: m.Units,
		Tools:    sudoers.Tools{Visudo: cmp.Or(m.visudo, "/usr/sbin/visudo"), Cvtsudoers: "/usr/bin/cvtsudoers"},
		Names:    m.NameService(),
		OwnProcs: m.ownProcs(), Lookup: hosttest.LookupUID, Helper: hosttest.HelperUID,
		Exempt: func() []statement.Account { return []statement.Account{"backup"} },
		Broker: cmp.Or(m.brokerAddress, "127.0.0.1:1"), HostKeys: hosttest.ReadHostKeys, NewObserver: newReporter,
		Uplink: uplinktest.Start(m.T),
	}
}

func newReporter(a *Agent) (Observer, error) {
	return report.New(report.Config{Host: a, Identity: a.Identity, Spool: a.Spool, Clock: a.Clock, Log: a.Log})
}

// reportsOf returns what an agent has reported and no broker has taken.
func (m *machine) reportsOf(a *Agent) []statement.Report {
	m.T.Helper()
	a.Reports.Flush()
	return m.Reports()
}

func (m *machine) ownProcs() string {
	m.T.Helper()
	path, err := OwnProcs(m.Units.Trees)
	if err != nil {
		m.T.Fatal(err)
	}
	return path
}

// startAgent recovers and returns an agent whose loop does not run: tests call reconcile.
func (m *machine) startAgent() *Agent {
	m.T.Helper()
	a, err := New(m.T.Context(), m.config())
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { _ = a.Close() })
	return a
}

// onOwnDisk moves what the agent keeps to a disk of 4 MiB, which a test fills or takes away. What start returns has
// settled there; its run directory is elsewhere, as on a host.
func (m *machine) onOwnDisk() (disk string, start func() *Agent) {
	m.T.Helper()
	disk = filepath.Join(m.Dir, "disk")
	err := errors.Join(os.Mkdir(disk, 0o700), unix.Mount("tmpfs", disk, "tmpfs", 0, "size=4m"),
		os.CopyFS(filepath.Join(disk, "host"), os.DirFS(filepath.Join(m.Dir, "host"))))
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	m.Dir = disk
	config := m.config()
	config.RunDir = filepath.Join(m.T.TempDir(), "run")
	m.Units.Sudoers = filepath.Join(config.RunDir, sudoersDir)
	return disk, func() *Agent {
		m.T.Helper()
		a, err := New(m.T.Context(), config)
		if err != nil {
			m.T.Fatal(err)
		}
		m.T.Cleanup(func() { _ = a.Close() })
		a.reconcile(m.T.Context())
		return a
	}
}

// startWithGrant starts an agent with an open grant of alice's.
func (m *machine) startWithGrant(d *brokertest.Deployment) (*Agent, broker.Stem, system.Cgroup) {
	m.T.Helper()
	stem := m.StoreDossier(dbAdminDossier("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(m.T.Context())
	cgroup, exists := a.cgroupOf(stem)
	if !exists {
		m.T.Fatal(m.Log)
	}
	return a, stem, cgroup
}

func encode(t testing.TB, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
