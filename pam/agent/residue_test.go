package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/report"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/system"
)

// fileMachine is a machine with a directory as its root file system, which is searched for privileges for real.
type fileMachine struct {
	*machine
	root   string
	broken error
}

func newFileMachine(t *testing.T) *fileMachine {
	h := &fileMachine{machine: newMachine(t, brokertest.New(t, nil)), root: t.TempDir()}
	for path, text := range map[string]string{"etc/passwd": "root:x:0:0::/root:/bin/sh\n",
		"etc/shadow": "root:*:1::::::\n", "etc/group": "docker:x:9:\n", "etc/gshadow": ""} {
		h.plant(path, text)
	}
	return h
}

func (h *fileMachine) plant(path, text string) {
	h.t.Helper()
	path = filepath.Join(h.root, path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		h.t.Fatal(err)
	}
}

func (h *fileMachine) look(ctx context.Context) (privileges.Look, error) {
	if h.broken != nil {
		return privileges.Look{}, h.broken
	}
	m := privileges.Machine{Root: h.root, Now: h.clock.Wall, Limits: privileges.DefaultLimits()}
	p, err := m.TakeSnapshot(ctx)
	items, errStanding := m.StandingPrivileges(ctx, privileges.Configuration{EqualsRoot: func(g string) bool {
		return g == "docker"
	}}, p)
	if errStanding != nil && !strings.Contains(errStanding.Error(), "packages") {
		err = errStanding
	}
	_, enforcing := os.Stat(filepath.Join(h.dir, "enforcing"))
	return privileges.Look{Enforcing: enforcing == nil, Snapshot: p, Standing: items}, err
}

// startAndLook starts an agent. The first agent also takes its first snapshot.
func (h *fileMachine) startAndLook() *Agent {
	h.t.Helper()
	c := h.config()
	c.Look = h.look
	a, err := New(h.t.Context(), c)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = a.Close() })
	if a.residue.Last.Hash == "" {
		a.residue.Compare(h.t.Context())
	}
	return a
}

func (h *fileMachine) openGrant(a *Agent, role statement.RoleName, length statement.Seconds) broker.Stem {
	h.t.Helper()
	approvers := map[statement.RoleName][]statement.Person{"db-admin": {"bob"}, "root": {"bob", "carol"}}[role]
	d := h.deployment.Dossier("alice", role, "db1", length, brokertest.Key(h.t), approvers...)
	if err := a.TakeDossier(d); err != nil {
		h.t.Fatal(err)
	}
	a.reconcile(h.t.Context())
	h.wantPresent(d.Stem(), true)
	return d.Stem()
}

// revoke revokes a grant.
func (h *fileMachine) revoke(a *Agent, stem broker.Stem) {
	h.t.Helper()
	a.Ledger.RLock()
	request := a.Ledger.Entries[stem].Dossier.Request.Hash()
	a.Ledger.RUnlock()
	if err := a.TakeEnded(request, spool.Tombstone{How: "revoke", At: a.Clock.Now()}); err != nil {
		h.t.Fatal(err)
	}
	a.reconcile(h.t.Context())
	h.wantPresent(stem, false)
}

// reportedItems returns the items of the reports of one kind, by grant.
func (h *fileMachine) reportedItems(a *Agent, what statement.ReportWhat) map[string][]string {
	h.t.Helper()
	names, err := a.Spool.List(spool.ReportDir)
	if err != nil {
		h.t.Fatal(err)
	}
	found := map[string][]string{}
	for _, name := range names {
		if r, err := a.Reports.Read(name); err != nil {
			h.t.Fatal(err)
		} else if r.What == what {
			found[r.Grant] = r.Items
		}
	}
	return found
}

func TestResidueIsReportedWithItsGrant(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	clean := h.openGrant(a, "db-admin", 300)
	a.residue.Compare(t.Context())
	h.revoke(a, clean)
	a.residue.Compare(t.Context())
	if got := h.reportedItems(a, statement.ResidueFound); len(got) != 0 {
		t.Errorf("of a grant that changed nothing: %v", got)
	}
	dirty := h.openGrant(a, "root", 300)
	a.residue.Compare(t.Context())
	h.plant("root/.ssh/authorized_keys", "key")
	beside := h.openGrant(a, "db-admin", 900)
	h.revoke(a, dirty)
	a.residue.Compare(t.Context())
	want := map[string][]string{string(dirty.Grant()): {"planted: /root/.ssh/authorized_keys: keys, mode 0644",
		"beside: " + string(beside.Grant()) + ": open in the same time"}}
	if diff := cmp.Diff(want, h.reportedItems(a, statement.ResidueFound)); diff != "" {
		t.Error(diff)
	}
	if watched := len(a.residue.Baselines); watched != 1 {
		t.Errorf("%d grants are watched, want 1", watched)
	}
}

// The comparison is with the last snapshot before the window.
func TestFilePlantedBeforeTheFirstLookIsReported(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	h.plant("etc/cron.d/quick", "x")
	a.residue.Compare(t.Context())
	h.plant("etc/ld.so.preload", "x")
	h.clock.pass(301 * time.Second)
	a.reconcile(t.Context())
	a.residue.Compare(t.Context())
	got := strings.Join(h.reportedItems(a, statement.ResidueFound)[string(stem.Grant())], "\n")
	for _, want := range []string{"planted: /etc/cron.d/quick: cron, mode 0644 (by 20",
		"perhaps before the window)\nplanted: /etc/ld.so.preload: loader, mode 0644"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}

// The agent is killed within the window, or is down when it ends, also over a reboot.
func TestResidueIsReportedAfterARestart(t *testing.T) {
	for _, boot := range []string{"boot-1", "boot-2"} {
		t.Run(boot, func(t *testing.T) {
			h := newFileMachine(t)
			a := h.startAndLook()
			stem := h.openGrant(a, "root", 300)
			a.residue.Compare(t.Context())
			h.plant("etc/sudoers.d/aa", "x")
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
			h.clock.pass(301 * time.Second)
			if h.bootID = boot; boot != "boot-1" {
				if err := errors.Join(h.units.Close(t.Context(), stem),
					os.RemoveAll(filepath.Join(h.dir, "run"))); err != nil {
					t.Fatal(err)
				}
			}
			a = h.startAndLook()
			a.reconcile(t.Context())
			a.residue.Compare(t.Context())
			if got := fmt.Sprint(h.reportedItems(a,
				statement.ResidueFound)[string(stem.Grant())]); !strings.Contains(got,
				"planted: /etc/sudoers.d/aa: sudo rules") {
				t.Errorf("filed: %s", got)
			}
			if names, err := a.Spool.List(spool.PrivilegesDir); err != nil || len(names) != 2 {
				t.Errorf("left in the spool: %v, %v", names, err)
			}
		})
	}
}

func TestUnreadablePrivilegesAreReportedAsUnknown(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	h.broken = errors.New("no memory")
	h.clock.pass(301 * time.Second)
	a.reconcile(t.Context())
	for range report.MaxTries {
		if got := h.reportedItems(a, statement.ResidueFound); len(got) != 0 {
			t.Fatalf("too soon: %v", got)
		}
		a.residue.Compare(t.Context())
	}
	want := []string{"unknown: surface: it could not be read: no memory"}
	if diff := cmp.Diff(want, h.reportedItems(a, statement.ResidueFound)[string(stem.Grant())]); diff != "" {
		t.Error(diff)
	}
}

func TestStandingPrivilegesAreReportedOnChangeAndDaily(t *testing.T) {
	h := newFileMachine(t)
	countReports := func(a *Agent) int {
		names, err := a.Spool.List(spool.ReportDir)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, name := range names {
			if r, err := a.Reports.Read(name); err == nil && r.What == statement.HostPrivileges {
				n++
			}
		}
		return n
	}
	a := h.startAndLook()
	look := func(want int) {
		t.Helper()
		a.residue.Compare(t.Context())
		if got := countReports(a); got != want {
			t.Errorf("told %d times, want %d", got, want)
		}
	}
	look(1) // begin's look told it: nobody
	h.plant("etc/group", "docker:x:9:alice\n")
	look(2)
	h.clock.pass(3 * time.Hour)
	look(2)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = h.startAndLook()
	look(2)
	h.clock.pass(22 * time.Hour)
	look(3)
	if got := h.reportedItems(a, statement.HostPrivileges)[""]; len(got) != 1 ||
		!strings.HasPrefix(got[0], "group: alice: docker, equals root; seen since 20") {
		t.Errorf("%q", got)
	}
	h.plant("etc/group", "docker:x:9:alice,bob\n")
	look(4)
}

func TestItemsAreBounded(t *testing.T) {
	var many []string
	for n := range 250 {
		many = append(many, fmt.Sprintf("planted: /%d%s: x", n, strings.Repeat("é", 300)))
	}
	got := report.LimitItems(many)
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
	before, cgroup := start("X=y"), a.residue.Baselines[stem]
	inside, marked := start("X=y"), start(fmt.Sprintf("SUDO_UID=%d", aliceUID))
	unit, exists := a.cgroupOf(stem)
	if !exists || unit.Add(inside.Process.Pid) != nil {
		t.Fatal("not moved into the unit")
	}
	a.residue.Processes.Sample(stem, unit)
	if outside, err := system.FindCgroup(h.units.trees, h.units.group); err != nil ||
		outside.Add(inside.Process.Pid) != nil {
		t.Fatal("not moved out of the unit", err)
	}
	left := strings.Join(a.residue.Processes.Left(stem, *cgroup), "\n")
	for cmd, want := range map[*exec.Cmd]string{inside: "it was in the grant's unit",
		marked: "sudo began it for the holder", before: ""} {
		row := fmt.Sprintf("planted: process %d: /", cmd.Process.Pid)
		row = strings.TrimSuffix(row, "/")
		if has := strings.Contains(left, row); has != (want != "") || !strings.Contains(left, want) {
			t.Errorf("process %d, %q: told %v in\n%s", cmd.Process.Pid, want, has, left)
		}
	}
}
