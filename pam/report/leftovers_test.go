//go:build root

package report

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/agenttest"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// fileMachine is a machine whose root file system is a directory. The real scanner searches it for privileges.
type fileMachine struct {
	*hosttest.Machine
	stop     func() // stops the agent
	requests map[broker.Stem]statement.Hash
	root     string
	broken   error
	limits   privileges.Limits
}

func newFileMachine(t *testing.T) *fileMachine {
	h := &fileMachine{Machine: hosttest.NewMachine(t, brokertest.New(t, nil)), root: t.TempDir(), limits: privileges.DefaultLimits(),
		requests: map[broker.Stem]statement.Hash{}}
	for path, text := range map[string]string{"etc/passwd": "root:x:0:0::/root:/bin/sh\n",
		"etc/shadow": "root:*:1::::::\n", "etc/group": "docker:x:9:\n", "etc/gshadow": ""} {
		h.plant(path, text)
	}
	return h
}

func (h *fileMachine) plant(path, text string) {
	h.T.Helper()
	path = filepath.Join(h.root, path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		h.T.Fatal(err)
	}
}

func (h *fileMachine) look(ctx context.Context) (privileges.Scan, error) {
	if h.broken != nil {
		return privileges.Scan{}, h.broken
	}
	m := privileges.Machine{Root: h.root, Now: h.Clock.Wall, Limits: h.limits, Platform: configfiles.Debian()}
	p, err := m.TakeSnapshot(ctx)
	items, errStanding := m.StandingPrivileges(ctx, privileges.Configuration{EqualsRoot: func(g string) bool {
		return g == "docker"
	}}, p)
	if errStanding != nil && !strings.Contains(errStanding.Error(), "packages") {
		err = errStanding
	}
	_, enforcing := os.Stat(filepath.Join(h.Dir, "enforcing"))
	return privileges.Scan{Enforcing: enforcing == nil, Snapshot: p, Standing: items}, err
}

// startAndLook starts an agent. If there is no snapshot of the machine's privileges yet, it takes one.
func (h *fileMachine) startAndLook() *reportingHost {
	h.T.Helper()
	a := startReporter(h.Machine, Config{Scan: h.look, Accepted: func() []hostprivileges.Privilege { return nil }})
	_, h.stop = agenttest.Run(h.Machine, a.agent)
	if a.leftovers.last.Hash == "" {
		a.leftovers.compare(h.T.Context())
	}
	return a
}

func (h *fileMachine) openGrant(a *reportingHost, role statement.RoleName, length statement.Seconds) broker.Stem {
	h.T.Helper()
	approvers := map[statement.RoleName][]statement.Person{"db-admin": {"bob"}, "root": {"bob", "carol"}}[role]
	d := h.Deployment.Dossier("alice", role, "db1", length, brokertest.Key(h.T), approvers...)
	stem := h.StoreGrant(d)
	h.requests[stem] = d.Request.Hash()
	a.agent.Reload()
	wait.For(h.T, "the grant open", func() bool { return slices.Contains(a.leftovers.watchedGrants(), stem) })
	return stem
}

func (h *fileMachine) revoke(a *reportingHost, stem broker.Stem) {
	h.T.Helper()
	if err := h.AgentDir().PutTombstone(h.requests[stem], storage.Tombstone{How: "revoke", At: a.clock.Now()}); err != nil {
		h.T.Fatal(err)
	}
	h.waitClosed(a, stem)
}

// waitClosed wakes the agent, and waits until it has closed a grant.
func (h *fileMachine) waitClosed(a *reportingHost, stem broker.Stem) {
	h.T.Helper()
	a.agent.Reload()
	wait.For(h.T, "the grant closed", func() bool {
		a.leftovers.mu.Lock()
		defer a.leftovers.mu.Unlock()
		return a.leftovers.ended[stem]
	})
}

// reportedItems returns the items of the reports of one kind, by grant.
func (h *fileMachine) reportedItems(what statement.ReportWhat) map[string][]string {
	h.T.Helper()
	found := map[string][]string{}
	for _, r := range h.Reports() {
		if r.What == what {
			found[r.Grant] = r.Items
		}
	}
	return found
}

func TestChangesLeftBehindAreReportedWithTheirGrant(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	clean := h.openGrant(a, "db-admin", 300)
	a.leftovers.compare(t.Context())
	h.revoke(a, clean)
	a.leftovers.compare(t.Context())
	if got := h.reportedItems(statement.ResidueFound); len(got) != 0 {
		t.Errorf("of a grant that changed nothing: %v", got)
	}
	dirty := h.openGrant(a, "root", 300)
	a.leftovers.compare(t.Context())
	h.plant("root/.ssh/authorized_keys", "key")
	beside := h.openGrant(a, "db-admin", 900)
	useGrant(a, dirty)
	useGrant(a, beside)
	h.revoke(a, dirty)
	a.leftovers.compare(t.Context())
	want := map[string][]string{string(dirty.Grant()): {"planted: /root/.ssh/authorized_keys: keys, mode 0644",
		"beside: " + string(beside.Grant()) + ": open in the same time"}}
	if diff := cmp.Diff(want, h.reportedItems(statement.ResidueFound)); diff != "" {
		t.Error(diff)
	}
	if watched := len(a.leftovers.baselines); watched != 1 {
		t.Errorf("%d grants are watched, want 1", watched)
	}
}

// The comparison is with the last snapshot before the window.
func TestFileAddedBeforeFirstScanOfGrantIsReported(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	useGrant(a, stem)
	h.plant("etc/cron.d/quick", "x")
	a.leftovers.compare(t.Context())
	h.plant("etc/ld.so.preload", "x")
	h.Clock.Pass(301 * time.Second)
	h.waitClosed(a, stem)
	a.leftovers.compare(t.Context())
	got := strings.Join(h.reportedItems(statement.ResidueFound)[string(stem.Grant())], "\n")
	for _, want := range []string{"planted: /etc/cron.d/quick: cron, mode 0644 (by 20",
		"perhaps before the window)", plantedPreload + "\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}

// The agent is killed within the window, or is down when it ends, also over a reboot.
func TestChangesLeftBehindAreReportedAfterRestart(t *testing.T) {
	for _, boot := range []string{"boot-1", "boot-2"} {
		t.Run(boot, func(t *testing.T) {
			h := newFileMachine(t)
			a := h.startAndLook()
			stem := h.openGrant(a, "root", 300)
			a.leftovers.compare(t.Context())
			h.plant("etc/sudoers.d/aa", "x")
			h.stop()
			h.Clock.Pass(301 * time.Second)
			h.BootID = boot
			if boot != "boot-1" {
				if err := errors.Join(h.Units.Close(t.Context(), stem),
					os.RemoveAll(filepath.Join(h.Dir, "run"))); err != nil {
					t.Fatal(err)
				}
			}
			a = h.startAndLook()
			h.waitClosed(a, stem)
			a.leftovers.compare(t.Context())
			if got := fmt.Sprint(h.reportedItems(statement.ResidueFound)[string(stem.Grant())]); !strings.Contains(got,
				"planted: /etc/sudoers.d/aa: sudo rules") {
				t.Errorf("filed: %s", got)
			}
			if names, err := a.agentDir.List(storage.PrivilegesDir); err != nil || len(names) != 2 {
				t.Errorf("left in the spool: %v, %v", names, err)
			}
		})
	}
}

func TestUnreadablePrivilegesAreReportedAsUnknown(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	useGrant(a, stem)
	h.broken = errors.New("no memory")
	h.Clock.Pass(301 * time.Second)
	h.waitClosed(a, stem)
	for range maxScanFailures {
		if got := h.reportedItems(statement.ResidueFound); len(got) != 0 {
			t.Fatalf("too soon: %v", got)
		}
		a.leftovers.compare(t.Context())
	}
	want := []string{"unknown: surface: it could not be read: no memory"}
	if diff := cmp.Diff(want, h.reportedItems(statement.ResidueFound)[string(stem.Grant())]); diff != "" {
		t.Error(diff)
	}
}

func TestStandingPrivilegesAreReportedOnChangeAndDaily(t *testing.T) {
	h := newFileMachine(t)
	countReports := func(a *reportingHost) int {
		names, err := a.agentDir.List(storage.ReportDir)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, name := range names {
			if r, err := a.read(name); err == nil && r.What == statement.HostPrivileges {
				n++
			}
		}
		return n
	}
	a := h.startAndLook()
	look := func(want int) {
		t.Helper()
		a.leftovers.compare(t.Context())
		if got := countReports(a); got != want {
			t.Errorf("told %d times, want %d", got, want)
		}
	}
	look(1) // begin's look told it: nobody
	h.plant("etc/group", "docker:x:9:alice\n")
	look(2)
	h.Clock.Pass(3 * time.Hour)
	look(2)
	h.stop()
	a = h.startAndLook()
	look(2)
	h.Clock.Pass(22 * time.Hour)
	look(3)
	if got := h.reportedItems(statement.HostPrivileges)[""]; len(got) != 1 ||
		!strings.HasPrefix(got[0], "group: alice: docker, equals root; seen since 20") {
		t.Errorf("%q", got)
	}
	h.plant("etc/group", "docker:x:9:alice,bob\n")
	look(4)
}

func TestIncompleteScanIsReportedEvenIfTheReportIsAlreadyFull(t *testing.T) {
	h := newFileMachine(t)
	h.limits.Files = 1500
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	useGrant(a, stem)
	members := "alice"
	for n := range h.limits.Files {
		h.plant(fmt.Sprint("var/crowded/", n), "")
	}
	for n := range statement.MaxItems {
		h.plant(fmt.Sprint("etc/cron.d/", n), "")
		members += fmt.Sprint(",user", n)
	}
	h.plant("etc/group", "docker:x:9:"+members+"\n")
	h.Clock.Pass(301 * time.Second)
	h.waitClosed(a, stem)
	a.leftovers.compare(t.Context())

	const stopped = "the scan stopped at its limit of files or time; remove files, or mount with nosuid,nodev " +
		"what it did not finish: /var/crowded"
	if got := h.reportedItems(statement.ResidueFound)[string(stem.Grant())]; !slices.Contains(got, "unknown: after: "+stopped) {
		t.Errorf("changes: %q", got)
	}
	if got := h.reportedItems(statement.HostPrivileges)[""]; len(got) != statement.MaxItems || got[0] != "unknown: files: "+stopped {
		t.Errorf("standing privileges: %q", got)
	}
}

func TestReportItemsAreLimitedInNumberAndLength(t *testing.T) {
	var many []string
	for n := range 250 {
		many = append(many, fmt.Sprintf("planted: /%d%s: x", n, strings.Repeat("é", 300)))
	}
	got := limitItems(many)
	if len(got) != statement.MaxItems || got[len(got)-1] != "and 151 more" {
		t.Errorf("%d items, the last %q", len(got), got[len(got)-1])
	}
	for _, item := range got {
		if len(item) > statement.MaxItem {
			t.Errorf("%d bytes", len(item))
		}
	}
}

// The report says what connects the process with the grant. A process without such a connection is not reported.
func TestProcessThatLeftItsUnitIsReported(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	start := func(environ string) *exec.Cmd {
		cmd := exec.Command("sleep", "60")
		cmd.Env = []string{environ}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		return cmd
	}
	before := start("X=y")
	cgroup := a.leftovers.baselines[stem]
	inside := start("X=y")
	marked := start(fmt.Sprintf("SUDO_UID=%d", hosttest.AliceUID))
	snap := start("TMUX_TMPDIR=/run/pim-ssh/sockets/" + string(stem) + "/0")
	ofAnother := start("TMUX_TMPDIR=/run/pim-ssh/sockets/abcdefghijklmnopqrstuvwx27/0")
	unit, exists := h.Units.Cgroup(stem)
	if !exists || unit.Add(inside.Process.Pid) != nil {
		t.Fatal("not moved into the unit")
	}
	a.leftovers.escapes.proc = "/proc"
	a.leftovers.escapes.sample(stem, unit)
	if outside, err := system.FindCgroup(h.Units.Trees, h.Units.Group); err != nil ||
		outside.Add(inside.Process.Pid) != nil {
		t.Fatal("not moved out of the unit", err)
	}
	left := strings.Join(a.leftovers.escapes.find(stem, *cgroup), "\n")
	for cmd, want := range map[*exec.Cmd]string{inside: "it was in the grant's unit",
		marked: "sudo began it for the holder", snap: "it has the environment", ofAnother: "", before: ""} {
		row := fmt.Sprintf("planted: process %d: /", cmd.Process.Pid)
		row = strings.TrimSuffix(row, "/")
		if has := strings.Contains(left, row); has != (want != "") || !strings.Contains(left, want) {
			t.Errorf("process %d, %q: told %v in\n%s", cmd.Process.Pid, want, has, left)
		}
	}
}

// Attack: under another grant of theirs somebody runs a process whose environment is mapped from a file system that
// never answers. Reading it would wait for ever, and no residue would be reported any more.
func TestThreat_UnreadableEnvironmentDelaysNoReport(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	other := h.openGrant(a, "root", 600)
	proc := t.TempDir()
	dir := filepath.Join(proc, "4711")
	if err := errors.Join(os.Mkdir(dir, 0o755), syscall.Mkfifo(filepath.Join(dir, "environ"), 0o600),
		syscall.Mkfifo(filepath.Join(dir, "cmdline"), 0o600)); err != nil {
		t.Fatal(err)
	}
	h.WriteFile(filepath.Join(dir, "stat"),
		"4711 (sleep) S 1 4711 4711 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99999999999 0 0\n",
		0o600)
	h.WriteFile(filepath.Join(dir, "status"), "Uid:\t0\t0\t0\t0\n", 0o600)
	h.WriteFile(filepath.Join(dir, "cgroup"), "0::/system.slice/"+other.Unit()+"/s-1\n", 0o600)
	hidden := filepath.Join(proc, "4712") // another, in what only looks like a grant's unit
	if err := os.Mkdir(hidden, 0o755); err != nil {
		t.Fatal(err)
	}
	h.WriteFile(filepath.Join(hidden, "stat"),
		"4712 (sleep) S 1 4712 4712 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99999999999 0 0\n", 0o600)
	h.WriteFile(filepath.Join(hidden, "status"), "Uid:\t0\t0\t0\t0\n", 0o600)
	h.WriteFile(filepath.Join(hidden, "cgroup"), "0::/system.slice/"+broker.Stem("abcdefghijklmnopqrstuvwx27").Unit()+"\n", 0o600)
	h.WriteFile(filepath.Join(hidden, "environ"), fmt.Sprintf("SUDO_UID=%d\x00", hosttest.AliceUID), 0o600)
	a.leftovers.escapes.proc = proc
	reported := make(chan []string, 1)
	go func() { reported <- a.leftovers.escapes.find(stem, *a.leftovers.baselines[stem]) }()
	select {
	case items := <-reported:
		if len(items) != 1 || !strings.Contains(items[0], "process 4712") {
			t.Errorf("told %q, want the one that is in no grant's unit", items)
		}
	case <-time.After(time.Minute):
		t.Fatal("it waits for the process")
	}
}

// Attack: more processes than the agent remembers of one grant keep it busy for ever.
func TestThreat_AgentTracksOnlyALimitedNumberOfProcessesPerGrant(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	cgroup, _ := h.Units.Cgroup(stem)
	hosttest.StartProcesses(t, cgroup.Child("s-99"), maxSeen+200)
	a.leftovers.escapes.proc = "/proc"
	sampled := make(chan int, 1)
	go func() { a.leftovers.escapes.sample(stem, cgroup); sampled <- len(a.leftovers.escapes.seen[stem]) }()
	select {
	case n := <-sampled:
		if n != maxSeen {
			t.Errorf("%d are remembered", n)
		}
	case <-time.After(time.Minute):
		t.Error("it looks for ever")
	}
}

func TestDHCPClientLeftRunningIsReportedWithItsScript(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	a.leftovers.escapes.proc = t.TempDir()
	dir := filepath.Join(a.leftovers.escapes.proc, "7")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"stat":    "7 (dhclient) S 1 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99999999999 0 0\n",
		"status":  "Uid:\t0\t0\t0\t0\n",
		"cgroup":  "0::/system.slice/pim-dhcp-" + string(stem) + "-7.scope\n",
		"cmdline": "dhclient\x00" + strings.Repeat("-v\x00", 200) + "-sf\x00/var/tmp/mine\x00",
	} {
		h.WriteFile(filepath.Join(dir, name), text, 0o600)
	}

	items := limitItems(a.leftovers.escapes.find(stem, *a.leftovers.baselines[stem]))
	if !strings.Contains(strings.Join(items, "\n"), "-sf /var/tmp/mine") {
		t.Errorf("the report lacks the script: %q", items)
	}
}
