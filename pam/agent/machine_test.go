package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/uplinktest"
)

// machine is a host for tests: a real spool, real cgroups, real sudo parsers, and clocks that a test may set. Only PID
// 1 is missing: cgroupUnits replaces systemd, which the tests in packaging/lab have for real.
type machine struct {
	t             testing.TB
	deployment    *brokertest.Deployment
	dir           string
	clock         *setClock
	units         *cgroupUnits
	bootID        string
	log           *journalLines
	visudo        string // another program in its place
	brokerAddress string // the broker; nobody when empty
}

const (
	aliceUID    = 61001
	erinUID     = 61002
	postgresUID = 61010
	helperUID   = 61099
)

const stemForTests = broker.Stem("abcdefghijklmnopqrstuvwx27")

var accounts = map[statement.Account]uint32{"alice": aliceUID, "erin": erinUID, "postgres": postgresUID, "root": 0,
	"toor": 0, "backup": 61020}

// newMachine enrols host db1 (tier=db) in the deployment.
func newMachine(t testing.TB, d *brokertest.Deployment) *machine {
	t.Helper()
	m := &machine{t: t, deployment: d, dir: t.TempDir(), clock: &setClock{}, bootID: "boot-1", log: &journalLines{}}
	m.units = newCgroupUnits(t)
	m.units.sudoers = filepath.Join(m.dir, "run", sudoersDir)
	if _, err := m.spool().Enrol(d.HostToken("db1", map[string]string{"tier": "db"}), HashMachineID("m1"),
		rand.Reader); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *machine) spool() *spool.Spool {
	m.t.Helper()
	s, err := spool.NewSpool(filepath.Join(m.dir, "host"), m.log.logger(), m.clock.Wall)
	if err != nil {
		m.t.Fatal(err)
	}
	return s
}

func (m *machine) config() Config {
	return Config{
		Spool: m.spool(), RunDir: filepath.Join(m.dir, "run"), EnforcingDir: filepath.Join(m.dir, "enforcing"),
		MachineID: HashMachineID("m1"),
		BootID:    m.bootID, Clock: m.clock.clock(), Random: rand.Reader, Log: m.log.logger(), Units: m.units,
		Tools:    sudoers.Tools{Visudo: cmp.Or(m.visudo, "/usr/sbin/visudo"), Cvtsudoers: "/usr/bin/cvtsudoers"},
		Names:    m.nameService(),
		OwnProcs: m.ownProcs(), Lookup: lookupUID, Helper: helperUID,
		Exempt: func() []statement.Account { return []statement.Account{"backup"} },
		Broker: cmp.Or(m.brokerAddress, "127.0.0.1:1"), HostKeys: hostKeysForTests, Uplink: uplinktest.Start(m.t),
	}
}

func (m *machine) ownProcs() string {
	m.t.Helper()
	path, err := OwnProcs(m.units.trees)
	if err != nil {
		m.t.Fatal(err)
	}
	return path
}

func lookupUID(a statement.Account) (uint32, error) {
	uid, known := accounts[a]
	if !known {
		return 0, errors.New("unknown account")
	}
	return uid, nil
}

// enforce makes the machine enforce grants.
func (m *machine) enforce() {
	m.t.Helper()
	if err := os.MkdirAll(filepath.Join(m.dir, "enforcing"), 0o755); err != nil {
		m.t.Fatal(err)
	}
}

// startAgent recovers and returns an agent whose loop does not run: tests call reconcile.
func (m *machine) startAgent() *Agent {
	m.t.Helper()
	a, err := New(m.t.Context(), m.config())
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = a.Close() })
	return a
}

// onOwnDisk moves what the agent keeps to a disk of 4 MiB, which a test fills or takes away. What start returns has
// settled there; its run directory is elsewhere, as on a host.
func (m *machine) onOwnDisk() (disk string, start func() *Agent) {
	m.t.Helper()
	disk = filepath.Join(m.dir, "disk")
	err := errors.Join(os.Mkdir(disk, 0o700), unix.Mount("tmpfs", disk, "tmpfs", 0, "size=4m"),
		os.CopyFS(filepath.Join(disk, "host"), os.DirFS(filepath.Join(m.dir, "host"))))
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	m.dir = disk
	config := m.config()
	config.RunDir = filepath.Join(m.t.TempDir(), "run")
	m.units.sudoers = filepath.Join(config.RunDir, sudoersDir)
	return disk, func() *Agent {
		m.t.Helper()
		a, err := New(m.t.Context(), config)
		if err != nil {
			m.t.Fatal(err)
		}
		m.t.Cleanup(func() { _ = a.Close() })
		a.reconcile(m.t.Context())
		return a
	}
}

// startWithGrant starts an agent with an open grant of alice's.
func (m *machine) startWithGrant(d *brokertest.Deployment) (*Agent, broker.Stem, system.Cgroup) {
	m.t.Helper()
	stem := m.storeDossier(dbAdminDossier("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(m.t.Context())
	cgroup, exists := a.cgroupOf(stem)
	if !exists {
		m.t.Fatal(m.log)
	}
	return a, stem, cgroup
}

// storeDossier writes a dossier into the spool.
func (m *machine) storeDossier(d broker.Dossier) broker.Stem {
	m.t.Helper()
	if err := m.spool().PutDossier(d); err != nil {
		m.t.Fatal(err)
	}
	return d.Stem()
}

// present returns which parts of a grant are on the machine.
func (m *machine) present(stem broker.Stem) (unit, sudoers, record bool) {
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	return m.units.has(stem), exists(filepath.Join(m.dir, "run", sudoersDir, stem.SudoersFile())),
		exists(filepath.Join(m.dir, "run", openDir, string(stem)+".json"))
}

func (m *machine) wantPresent(stem broker.Stem, want bool) {
	m.t.Helper()
	if u, s, r := m.present(stem); u != want || s != want || r != want {
		m.t.Errorf("%s: unit %v, sudoers %v, record %v: want all %v\n%s", stem, u, s, r, want, m.log)
	}
}

// waitPresent does the same for an agent that serves: its loop may be opening or ending the grant just now.
func (m *machine) waitPresent(stem broker.Stem, want bool) {
	m.t.Helper()
	waitFor(m.t, string(stem)+" stands whole, or not at all", func() bool {
		unit, sudoers, record := m.present(stem)
		return unit == want && sudoers == want && record == want
	})
}

// setClock is both clocks: real ones plus what a test adds to each; or, once they are stopped, that alone.
type setClock struct {
	mu         sync.Mutex
	wall, boot time.Duration
	stopped    *clock.Moment
}

func realBoot() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

// stop stops both clocks: only pass and set move them.
func (c *setClock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = &clock.Moment{Wall: time.Now(), Boot: realBoot()}
}

func (c *setClock) Wall() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped != nil {
		return c.stopped.Wall.Add(c.wall)
	}
	return time.Now().Add(c.wall)
}

func (c *setClock) Boot() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped != nil {
		return c.stopped.Boot + c.boot
	}
	return realBoot() + c.boot
}

// pass moves both clocks on.
func (c *setClock) pass(d time.Duration) { c.set(d, d) }

// set moves each clock by its own duration.
func (c *setClock) set(wall, boot time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wall += wall
	c.boot += boot
}

func (c *setClock) clock() clock.Clock {
	return clock.Clock{Wall: c.Wall, Boot: c.Boot, After: time.After}
}

// journalLines keeps what the agent logged.
type journalLines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journalLines) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journalLines) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func (j *journalLines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

// cgroupUnits runs processes in real cgroups without systemd. It has no timers, so tests end windows through the agent.
type cgroupUnits struct {
	t         testing.TB
	trees     []system.Hierarchy
	group     string
	sudoers   string // no file of a grant may stand here before its unit does
	mu        sync.Mutex
	windows   map[broker.Stem]system.Window
	openError error // what Open says, when set
}

func newCgroupUnits(t testing.TB) *cgroupUnits {
	t.Helper()
	trees, err := system.Hierarchies("/sys/fs/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	u := &cgroupUnits{t: t, trees: trees, group: fmt.Sprintf("/pim-test-%d-%d", os.Getpid(), time.Now().UnixNano()),
		windows: map[broker.Stem]system.Window{}}
	for _, tree := range trees {
		if err := os.Mkdir(string(tree)+u.group, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		for _, tree := range trees {
			removeTree(t, string(tree)+u.group)
		}
	})
	return u
}

// removeTree kills what lives in a cgroup and removes it with all below.
func removeTree(t testing.TB, dir string) {
	if err := (system.Cgroup{Dirs: []string{dir}}).Kill(context.Background()); err != nil {
		t.Error(err)
	}
	waitFor(t, "cgroup gone: "+dir, func() bool {
		var below []string
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				below = append(below, path)
			}
			return nil // what is gone already is no matter
		})
		for _, path := range slices.Backward(below) { // the deepest first
			_ = unix.Rmdir(path)
		}
		_, err := os.Stat(dir)
		return os.IsNotExist(err)
	})
}

func (u *cgroupUnits) path(stem broker.Stem) string { return u.group + "/" + stem.Unit() }

func (u *cgroupUnits) Open(_ context.Context, w system.Window) (system.Cgroup, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.openError != nil {
		return system.Cgroup{}, u.openError
	}
	if _, err := os.Stat(filepath.Join(u.sudoers, w.Stem.SudoersFile())); err == nil && u.windows[w.Stem].Stem == "" {
		u.t.Errorf("%s: sudoers stood before the unit", w.Stem)
	}
	if w.Remaining <= 0 {
		u.t.Errorf("%s: opened with %v remaining", w.Stem, w.Remaining)
	}
	for _, tree := range u.trees {
		if err := os.MkdirAll(string(tree)+u.path(w.Stem), 0o755); err != nil {
			return system.Cgroup{}, err
		}
	}
	u.windows[w.Stem] = w
	return system.FindCgroup(u.trees, u.path(w.Stem))
}

func (u *cgroupUnits) Cgroup(stem broker.Stem) (system.Cgroup, bool) {
	cgroup, err := system.FindCgroup(u.trees, u.path(stem))
	return cgroup, err == nil
}

func (u *cgroupUnits) Close(ctx context.Context, stem broker.Stem) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	cgroup, err := system.FindCgroup(u.trees, u.path(stem))
	if err != nil {
		return nil
	}
	if err := cgroup.Kill(ctx); err != nil {
		return err
	}
	for _, dir := range cgroup.Dirs {
		removeTree(u.t, dir)
	}
	delete(u.windows, stem)
	return nil
}

func (u *cgroupUnits) Stems(context.Context) ([]broker.Stem, error) {
	var stems []broker.Stem
	entries, err := os.ReadDir(string(u.trees[0]) + u.group)
	for _, e := range entries {
		if stem, err := broker.ParseUnit(e.Name()); err == nil {
			stems = append(stems, stem)
		}
	}
	return stems, err
}

func (u *cgroupUnits) has(stem broker.Stem) bool {
	_, err := system.FindCgroup(u.trees, u.path(stem))
	return err == nil
}

// waitFor polls until holds is true. It waits for up to a minute, because the machine may be busy.
func waitFor(t testing.TB, what string, holds func() bool) {
	t.Helper()
	pause := 5 * time.Millisecond
	for end := time.Now().Add(time.Minute); !holds(); <-time.After(pause) {
		if time.Now().After(end) {
			t.Fatalf("not within a minute: %s", what)
		}
		pause = min(pause*5/4, 100*time.Millisecond) // what it asks is work, also for what it waits for
	}
}

func encode(t testing.TB, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// hostKeyForTests is the key of the machine's sshd.
const hostKeyForTests statement.Key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIO1YgDRqgTId2asJUWA4dtw+eLHqmJmcKFCNJMt4+/tj"

func hostKeysForTests(context.Context) ([]statement.Key, error) {
	return []statement.Key{hostKeyForTests}, nil
}
