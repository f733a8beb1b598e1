package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// moveProcess moves one process into a cgroup.
func moveProcess(p Cgroup, pid int) error {
	s, err := p.Open()
	if err != nil {
		return err
	}
	defer s.Close()
	return s.Add(pid)
}

func TestCgroupLookupRefusesMalformedOrMissingPaths(t *testing.T) {
	trees, err := Hierarchies("/sys/fs/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range []string{"", "/", "/..", "/a/../..", "system.slice/x", "/system.slice//x",
		"/no-such-group-anywhere"} {
		if p, err := FindCgroup(trees, group); err == nil {
			t.Errorf("%q is %v", group, p)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// plainCgroup returns an ordinary directory that looks like a cgroup, with procs as the text of its cgroup.procs.
func plainCgroup(t *testing.T, procs string) Cgroup {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/cgroup.procs", []byte(procs), 0o644))
	return Cgroup{[]string{dir}}
}

// noProcess is a pid above the kernel's limit, so no process has it.
const noProcess = 1 << 23

func TestOnlyExistingCgroupsAreFound(t *testing.T) {
	dir := plainCgroup(t, "").Dirs[0]
	parent, name := filepath.Split(dir)
	if trees, err := Hierarchies(parent); err == nil {
		t.Errorf("hierarchies: %v", trees)
	}
	trees := []Hierarchy{"/nonexistent", Hierarchy(parent)}
	for group, want := range map[string]bool{"/" + name: true, name: false, "/" + name + "/../" + name: false} {
		if c, err := FindCgroup(trees, group); (err == nil) != want || (want && len(c.Dirs) != 1) {
			t.Errorf("%s: %v, %v", group, c, err)
		}
	}
}

func TestFailuresInACgroupAreReported(t *testing.T) {
	garbled := plainCgroup(t, "x\n")
	stuck := plainCgroup(t, fmt.Sprintln(noProcess))
	empty := plainCgroup(t, "0\n")
	belowAFile := garbled.Child("cgroup.procs/s-1")
	missing := empty.Child("a/b")
	ignoresWrites := Cgroup{[]string{t.TempDir()}}
	closed := Cgroup{[]string{t.TempDir()}}
	must(t, errors.Join(os.Symlink(os.DevNull, ignoresWrites.Dirs[0]+"/cgroup.procs"),
		os.Mkdir(closed.Dirs[0]+"/cgroup.procs", 0o755), os.Mkdir(stuck.Child("s-1").Dirs[0], 0o755)))
	unkillable := plainCgroup(t, "")
	must(t, os.Mkdir(unkillable.Dirs[0]+"/cgroup.kill", 0o755))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, errList := belowAFile.PIDs()
	_, errOpen := closed.Open()
	for _, c := range []struct {
		err  error
		want string
	}{
		{errList, "not a directory"},
		{errOpen, "is a directory"},
		{moveProcess(missing, noProcess), "mkdir"},
		{moveProcess(ignoresWrites, noProcess), "did not move"},
		{empty.MoveAllTo(missing), "mkdir"},
		{garbled.MoveAllTo(empty), "invalid syntax"},
		{stuck.MoveAllTo(closed), "is a directory"},
		{stuck.MoveAllTo(ignoresWrites), "fork faster"},
		{unkillable.Kill(ended), "is a directory"},
		{garbled.Kill(ended), "invalid syntax"},
		{stuck.Kill(ended), "still run after SIGKILL: context canceled"},
		{empty.Kill(ended), "<nil>"}, // 0 is a process in another pid namespace
		{missing.Kill(ended), "<nil>"},
		{ignoreGone(syscall.ENODEV), "<nil>"},
	} {
		if !strings.Contains(fmt.Sprint(c.err), c.want) {
			t.Errorf("got %v, want %s", c.err, c.want)
		}
	}
	if (&OpenCgroup{cgroup: garbled}).Empty() || (*OpenCgroup)(nil).Empty() || !missing.Remove() || empty.Remove() {
		t.Error("Empty or Remove is wrong")
	}
}
