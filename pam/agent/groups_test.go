//go:build root

package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// newDeploymentWithGroups returns a deployment whose role web-deploy gives these Unix groups on db1, without approval.
func newDeploymentWithGroups(t *testing.T, edit func(*policy.Role), groups ...policy.UnixGroup) *brokertest.Deployment {
	t.Helper()
	return brokertest.New(t, func(doc *policy.Document) {
		doc.V = policy.Version
		role := doc.Roles["web-deploy"]
		role.Hosts = policy.Selector{Labels: map[string]string{"tier": "db"}}
		role.Groups = groups
		if edit != nil {
			edit(&role)
		}
		doc.Roles["web-deploy"] = role
	})
}

// membershipFiles returns the group memberships in the machine's userdb directory, each as ACCOUNT:GROUP.
func (m *machine) membershipFiles() []string {
	m.T.Helper()
	found, err := filepath.Glob(filepath.Join(m.Dir, "userdb", "*"))
	if err != nil {
		m.T.Fatal(err)
	}
	for i := range found {
		found[i] = strings.TrimSuffix(filepath.Base(found[i]), ".membership")
	}
	return found
}

func (m *machine) wantMembers(when string, want ...string) {
	m.T.Helper()
	if got := m.membershipFiles(); !slices.Equal(got, want) {
		m.T.Errorf("%s: members %q, want %q\n%s", when, got, want, m.Log)
	}
	if _, err := os.Stat(filepath.Join(m.Dir, "run", groups.MembersDir,
		"alice")); (err == nil) != slices.ContainsFunc(want, func(w string) bool {
		return strings.HasPrefix(w, "alice:")
	}) {
		m.T.Errorf("%s: the module is told otherwise: %v", when, err)
	}
}

func TestGroupMembershipLastsAsLongAsItsGrant(t *testing.T) {
	t.Parallel()
	d := newDeploymentWithGroups(t, nil, "logs", "www")
	m := newMachine(t, d)
	m.Enforce()
	a := m.startAgent()
	stem := m.StoreGrant(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a.Reload()
	<-a.reload
	if err := a.ledger.Reload(); err != nil {
		t.Fatal(err)
	}
	m.wantMembers("before it opens")
	a.reconcile(t.Context())
	m.wantMembers("open", "alice:logs", "alice:www")
	info, err := os.Lstat(filepath.Join(m.Dir, "userdb", "alice:www.membership"))
	if err != nil || info.Mode() != 0o644 {
		t.Errorf("%v, %v", info, err)
	}
	window := m.Units.Windows[stem]
	if len(window.RemoveGroups) == 0 || len(window.KillMembers) == 0 {
		t.Errorf("the timers do not take it back: %+v", window)
	}
	a = m.restart(a)
	a.reconcile(t.Context())
	m.wantMembers("with another agent", "alice:logs", "alice:www")
	if err := os.RemoveAll(filepath.Join(m.Dir, "userdb")); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.wantMembers("after somebody removed the records", "alice:logs", "alice:www")
	if err := os.RemoveAll(filepath.Join(m.Dir, "enforcing")); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.wantMembers("while it only observes")
	m.Enforce()
	a.reconcile(t.Context())
	m.wantMembers("enforcing again", "alice:logs", "alice:www")
	m.Clock.Pass(601 * time.Second)
	a.reconcile(t.Context())
	m.wantMembers("lapsed")
	if _, _, windowFile := m.Present(stem); windowFile {
		t.Error("its record stands")
	}
}

// restart closes an agent and starts a new one.
func (m *machine) restart(a *testAgent) *testAgent {
	m.T.Helper()
	if err := a.Close(); err != nil {
		m.T.Fatal(err)
	}
	return m.startAgent()
}

// A grant's membership record is removed while the host has had no contact with a broker for longer than the role
// allows.
func TestHostRemovesGrantedGroupsWhenOfflineLongerThanTheRoleAllows(t *testing.T) {
	d := newDeploymentWithGroups(t, func(r *policy.Role) {
		r.Offline = policy.Offline{Mode: policy.OfflineGrace, Grace: 60}
	}, "www")
	m := newMachine(t, d)
	m.Enforce()
	if err := m.AgentDir().PutTime(storage.ContactFile, brokertest.Now()); err != nil {
		t.Fatal(err)
	}
	m.StoreGrant(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.wantMembers("fresh", "alice:www")
	m.Clock.Pass(100 * time.Second)
	a.reconcile(t.Context())
	m.wantMembers("stale")
}

// Two grants give one group: the record is removed with the last of them, whichever ends first, and whether the agent
// or a timer ends it.
func TestGroupMembershipEndsWithLastGrantThatGivesIt(t *testing.T) {
	deployment := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, deployment)
	m.Enforce()
	first := deployment.Dossier("alice", "web-deploy", "db1", 300, brokertest.Key(t))
	second := deployment.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t))
	m.StoreGrant(first)
	m.StoreGrant(second)
	a := m.startAgent()
	a.reconcile(t.Context())
	m.wantMembers("both", "alice:www")
	if views, r := a.decidePersonalLogin("alice"); len(views) != 2 || !r.allow || r.left > 300*time.Second {
		t.Errorf("a login belongs to %d grants and lasts %v", len(views), r.left)
	}
	m.runTimerCommands(first.Stem())
	m.wantMembers("the first one's timer fired", "alice:www")
	m.Clock.Pass(301 * time.Second)
	a.reconcile(t.Context())
	m.wantMembers("the agent ended the first", "alice:www")
	m.runTimerCommands(second.Stem())
	m.wantMembers("the second one's timer fired")
	m.runTimerCommands(second.Stem())
	m.wantMembers("its later timer fired too")
}

// runTimerCommands runs the commands with which a grant's timers remove its group memberships and kill the members'
// processes.
func (m *machine) runTimerCommands(stem broker.Stem) {
	m.T.Helper()
	w := m.Units.Windows[stem]
	for _, line := range [][]string{w.RemoveGroups, w.KillMembers} {
		out, err := exec.Command(line[0], line[1:]...).CombinedOutput()
		if err != nil {
			m.T.Errorf("the timer's command %q failed: %v: %s", line, err, out)
		}
	}
}

// Groups that a host does not give, whatever the policy says, and what it logs instead.
func TestRefusedGroupIsLoggedWithItsReason(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct {
		groups []policy.UnixGroup
		spoil  func(m *machine)
		want   string
		still  []string
	}{
		"a group that is not there": {groups: []policy.UnixGroup{"gone", "www"},
			want: "no such group on this host: gone", still: []string{"alice:www"}},
		"a name service that does not obey": {groups: []policy.UnixGroup{"www"}, want: "ignores the userdb file",
			spoil: func(m *machine) { m.WriteFile(m.NameService().ID, "#!/bin/sh\necho 61001\n", 0o755) }},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := newDeploymentWithGroups(t, nil, c.groups...)
			m := newMachine(t, d)
			m.Enforce()
			m.NameService()
			if c.spoil != nil {
				c.spoil(m)
			}
			stem := m.StoreGrant(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
			a := m.startAgent()
			a.reconcile(t.Context())
			m.wantMembers("open", c.still...)
			if !m.Units.Has(stem) {
				t.Error("nothing of the grant opened")
			}
			if !strings.Contains(m.Log.String(), c.want) {
				t.Errorf("the journal lacks %q:\n%s", c.want, m.Log)
			}
			before := len(m.Log.String())
			a.reconcile(t.Context())
			if more := m.Log.String()[before:]; strings.Contains(more, "cannot add an account to a group") {
				t.Errorf("said again:\n%s", more)
			}
		})
	}
}

// A link in the place of a membership record is replaced by the agent's own file, and the file behind the link stays as
// it is.
func TestSymlinkAtMembershipFileIsReplacedNotFollowed(t *testing.T) {
	d := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, d)
	m.Enforce()
	m.StoreGrant(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	path := filepath.Join(m.Dir, "userdb", "alice:www.membership")
	other := filepath.Join(t.TempDir(), "other")
	m.WriteFile(other, "theirs", 0o600)
	if err := errors.Join(os.Remove(path), os.Symlink(other, path)); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	text, err := os.ReadFile(other)
	if info, _ := os.Lstat(path); err != nil || string(text) != "theirs" || !info.Mode().IsRegular() {
		t.Errorf("%q, %v, %v", text, info, err)
	}
}

// Memberships that a dead agent left are removed, torn or whole, and nobody else's are.
func TestLeftoverMembershipsAreRemoved(t *testing.T) {
	d := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, d)
	m.Enforce()
	userDB := m.NameService().UserDB
	for _, dir := range []string{userDB, filepath.Join(m.Dir, "run", groups.MembersDir, "alice", "www"),
		filepath.Join(m.Dir, "run", groups.MembersDir, "erin", "logs")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"alice:www", "erin:logs", "carol:logs"} {
		m.WriteFile(filepath.Join(userDB, name+".membership"), "{}", 0o644)
	}
	lost := d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)).Stem()
	m.WriteFile(filepath.Join(m.Dir, "run", groups.MembersDir, "alice", "www", string(lost)), "", 0o600)
	m.startAgent()
	m.wantMembers("with another agent", "carol:logs")
}

// The timers' commands kill every process with the group by the grant, wherever it lives, and no other process.
func TestExpiryTimersKillOnlyProcessesHoldingGrantedGroup(t *testing.T) {
	deployment := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, deployment)
	m.Enforce()
	stem := m.StoreGrant(deployment.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	type who struct {
		uid    uint32
		groups []uint32
	}
	carriers := map[string]who{"as a group beside": {hosttest.AliceUID, []uint32{61132, 61133}},
		"erin's": {hosttest.ErinUID, []uint32{61133}}, "alice without it": {hosttest.AliceUID, []uint32{6113, 611330}}}
	alive := map[string]*exec.Cmd{}
	for name, c := range carriers {
		cmd := exec.Command("sleep", "600")
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: c.uid, Gid: c.uid,
			Groups: c.groups}}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		alive[name] = cmd
	}
	m.runTimerCommands(stem)
	for name, cmd := range alive {
		state := func() string {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", cmd.Process.Pid))
			if errors.Is(err, fs.ErrNotExist) {
				return "Z"
			}
			return strings.Fields(string(text))[2]
		}
		if want := name == "as a group beside"; want {
			wait.For(t, name+" dead", func() bool { return state() == "Z" })
		} else if state() == "Z" {
			t.Errorf("%s was killed", name)
		}
	}
}

func TestProcessHoldingGrantedGroupOutsideGrantUnitIsKilled(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	h.grant("alice", "www", 600)
	late := exec.Command("sleep", "600")
	late.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: hosttest.AliceUID,
		Gid: hosttest.AliceUID, Groups: []uint32{61133}}}
	h.must(late.Start())
	h.pass(time.Second)
	_ = late.Process.Signal(syscall.SIGTERM) // ends it if the agent did not
	if err := late.Wait(); !strings.Contains(fmt.Sprint(err), "killed") {
		t.Errorf("%v\n%s", err, h.m.Log)
	}
}

func TestRetryBackoffDelaysAddingGroupMembersButNotRemovingThem(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	id := h.m.NameService().ID
	script, err := os.ReadFile(id)
	h.must(err)
	h.m.WriteFile(id, "#!/bin/sh\necho 61001\n", 0o755)
	www := h.grant("alice", "www", 900)
	admin := h.grant("alice", "db-admin", 600)
	h.m.WriteFile(id, string(script), 0o755)
	h.step()
	h.m.wantMembers("during the pause")
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), admin, www)
	h.pass(longPause)
	h.m.wantMembers("after the pause", "alice:www")
	h.windows.find(www.Stem()).nextJoinAt = h.clock.Boot() + longPause
	h.must(os.Remove(h.m.Dir + "/enforcing"))
	h.step()
	h.m.wantMembers("in observe mode")
}

func TestGroupsOfAGrantCanBeRecoveredFromEitherOfItsTwoFiles(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	d := h.grant("alice", "www", 600)
	w := h.windows.find(d.Stem())
	g := h.grantOf(d).Grant
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := h.setMembership(ctx, w, g); !strings.Contains(fmt.Sprint(err), "interrupted the lookup") {
		t.Errorf("an interrupted lookup: %v", err)
	}
	h.must(h.saveWindowFile(&window{}, g))
	byMembers := h.savedMembership(t.Context(), d.Stem())
	h.must(errors.Join(h.saveWindowFile(w, g), os.RemoveAll(filepath.Join(h.config.RunDir, groups.MembersDir))))
	if byWindow := h.savedMembership(t.Context(), d.Stem()); len(byMembers.Groups) != 1 || len(byWindow.Groups) != 1 {
		t.Errorf("%+v and %+v", byMembers, byWindow)
	}
}
