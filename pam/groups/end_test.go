//go:build root

package groups

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/system"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyGroupMemberProcessesOutsideGrantUnitsAreKilled(t *testing.T) {
	trees, err := system.Hierarchies("/sys/fs/cgroup")
	must(t, err)
	parent := system.Cgroup{Dirs: []string{fmt.Sprint(trees[0], "/pim-test-groups-", os.Getpid())}}
	unit := parent.Child(broker.Stem(strings.Repeat("a", 26)).Unit())
	t.Cleanup(func() { unit.Remove(); parent.Remove() })
	must(t, parent.Make())
	must(t, unit.Make())
	m := www
	m.UID = uint32(1_900_000_000 + 2*os.Getpid()) // no other process has it
	inside := start(t, m.UID, 1, 61133)
	must(t, unit.Add(inside.Process.Pid))
	want := map[*exec.Cmd]syscall.Signal{inside: syscall.SIGTERM,
		start(t, m.UID, 1, 61132, 61133): syscall.SIGKILL, start(t, m.UID, 61133): syscall.SIGKILL,
		start(t, m.UID+1, 1, 61133): syscall.SIGTERM, start(t, m.UID, 1, 6113): syscall.SIGTERM}
	newMachine(t).KillOutsideUnits(m)
	wantEndedBy(t, want)
}

func TestGrantWithoutGroupsRunsNoCleanupCommands(t *testing.T) {
	r := newMachine(t)
	m, err := r.Resolve(t.Context(), broker.Grant{Account: "postgres"})
	if err != nil || r.RemoveCommand("one", m) != nil || r.KillCommand(m) != nil || Run(t.Context(), nil) != nil {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestSubtractingAGroupMembershipAffectsOnlyTheSameAccount(t *testing.T) {
	both := Membership{"alice", aliceUID, []Group{{"staff", 61136}, {"www", 61133}}}
	for _, c := range []struct {
		kept Membership
		want []Group
	}{
		{www, both.Groups[:1]},
		{Membership{"bob", aliceUID, www.Groups}, both.Groups},
		{Membership{"alice", aliceUID + 1, www.Groups}, both.Groups},
	} {
		if got := both.Without(c.kept).Groups; !reflect.DeepEqual(got, c.want) {
			t.Errorf("without %+v: %+v", c.kept, got)
		}
	}
}

func TestOrphanedMembershipsAreRemovedOrFailureIsReported(t *testing.T) {
	r := newMachine(t)
	must(t, r.Add(t.Context(), "one", www))
	must(t, os.Remove(r.grantsDir("alice", "www")+"/one"))
	write(t, filepath.Join(r.RunDir, removeFile), "exit 1", 0o600)
	if r.RemoveLeftovers(t.Context()) == nil {
		t.Error("a script that fails counts as done")
	}
	must(t, r.Prepare())
	if err := r.RemoveLeftovers(t.Context()); err != nil || members(r) != "" {
		t.Errorf("%v, members %q", err, members(r))
	}
}

func TestFilesForGrantedGroupsAreRewrittenOnlyIfMissingOrChanged(t *testing.T) {
	r := newMachine(t)
	dir := filepath.Join(r.RunDir, MembersDir)
	script := filepath.Join(r.RunDir, killFile)
	before := system.StateOf(script)
	must(t, os.Chmod(dir, 0o700))
	must(t, r.Prepare())
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 || system.StateOf(script) != before {
		t.Errorf("%v, %v, or the script was written again", info, err)
	}

	must(t, os.Remove(dir))
	write(t, dir, "", 0o600)
	if r.Prepare() == nil {
		t.Error("it succeeds without the members directory")
	}
	if err := r.Add(t.Context(), "one", www); err == nil || members(r) != "" {
		t.Errorf("a membership that the PAM module cannot see: %v, members %q", err, members(r))
	}
	must(t, os.Remove(dir))
	must(t, os.Remove(script))
	must(t, os.MkdirAll(script+"/x", 0o755))
	if r.Prepare() == nil {
		t.Error("it succeeds without a script")
	}
}

func TestUserDBDirectoryIsReadableWithAnyUmask(t *testing.T) {
	r := newMachine(t)
	defer syscall.Umask(syscall.Umask(0o077))
	must(t, r.Add(t.Context(), "one", www))
	if info, err := os.Stat(r.Names.UserDB); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("%v, %v", info, err)
	}
}

// Rootless podman moves itself to another cgroup, but stays a child of the session's shell.
func TestGroupMemberProcessIsNotKilledIfParentIsInGrantUnit(t *testing.T) {
	trees, err := system.Hierarchies("/sys/fs/cgroup")
	must(t, err)
	outside := system.Cgroup{Dirs: []string{fmt.Sprint(trees[0], "/pim-test-parent-", os.Getpid())}}
	unit := outside.Child(broker.Stem(strings.Repeat("b", 26)).Unit())
	t.Cleanup(func() { must(t, outside.Kill(context.Background())); unit.Remove(); outside.Remove() })
	must(t, outside.Make())
	must(t, unit.Make())
	m := www
	m.UID = 1_700_000_000 + rand.Uint32N(100_000_000) // a repeated run must not find this one's zombies

	shell := exec.Command("sh", "-c", `sh -c 'sleep 600 & echo $$ $!; wait'; sleep 600`)
	shell.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: m.UID, Gid: 61133}}
	out, err := shell.StdoutPipe()
	must(t, err)
	must(t, shell.Start())
	var child, grandchild int
	_, err = fmt.Fscan(out, &child, &grandchild)
	must(t, errors.Join(err, unit.Add(shell.Process.Pid), outside.Add(child), outside.Add(grandchild)))

	if got := m.OutsideUnits(); len(got) != 2 {
		t.Errorf("the end would kill %+v, want %d and %d", got, child, grandchild)
	}
	if got := newMachine(t).KillOutsideUnits(m); len(got) != 1 || got[0].PID != grandchild {
		t.Errorf("killed %+v, want only %d", got, grandchild)
	}
}

// While sshd reads authorized_keys, it has the account's groups and effective uid, but its real uid is still root's.
func TestRootDaemonActingAsGroupMemberIsNotKilled(t *testing.T) {
	m := www
	m.UID = uint32(1_800_000_000 + os.Getpid()) // not the uid of other tests, whose processes may still be exiting
	daemon := exec.CommandContext(t.Context(), "setpriv", "--euid", fmt.Sprint(m.UID), "--groups", "61133", "sleep", "600")
	must(t, daemon.Start())
	t.Cleanup(func() { _ = daemon.Wait() })
	wait.For(t, "the daemon to have the group", func() bool { return m.carries(daemon.Process.Pid) })

	if got := newMachine(t).KillOutsideUnits(m); len(got) > 0 {
		t.Errorf("killed %+v", got)
	}
}
