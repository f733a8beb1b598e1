//go:build root

package filewatch

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/mounttest"
)

// tree is a temporary directory in which some paths are watched.
type tree struct {
	t     *testing.T
	dir   string
	watch Watch
	paths []string
}

func newTree(t *testing.T) *tree {
	tr := &tree{t: t, dir: t.TempDir()}
	tr.run(`mkdir -p etc/ssh etc/pam.d alternatives bin elsewhere
		touch etc/ssh/config bin/one bin/two elsewhere/other; ln etc/ssh/config elsewhere/hard
		ln -s ../bin/one alternatives/sudo; ln -s "$PWD/alternatives/sudo" etc/sudo; ln -s /dev/null etc/masked
		ln -s loop etc/loop`)
	for _, name := range []string{"etc/ssh/config", "etc/pam.d", "etc/sudo", "etc/masked", "etc/loop", "not/yet/there"} {
		tr.paths = append(tr.paths, filepath.Join(tr.dir, name))
	}
	t.Cleanup(func() { unix.Close(tr.watch.inotify); unix.Close(tr.watch.mounts) })
	return tr
}

func (tr *tree) run(script string) {
	tr.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = tr.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		tr.t.Fatalf("%s failed: %v: %s", script, err, out)
	}
}

// awaitQuiet checks that a script does not count as a change. It retries, because another test may mount something at
// the same time, which does count.
func (tr *tree) awaitQuiet(script string) {
	tr.t.Helper()
	for range 100 {
		tr.run(script)
		if !tr.watch.Changed() {
			return
		}
		tr.watch.Add(tr.paths...)
	}
	tr.t.Fatalf("%q always counts as a change", script)
}

func TestEveryKindOfChangeToAWatchedPathIsNoticed(t *testing.T) {
	for name, steps := range map[string][]string{
		"a write":                       {"echo >>etc/ssh/config"},
		"a write through another name":  {"echo >>elsewhere/hard"},
		"a mode":                        {"chmod 666 etc/ssh/config"},
		"a replacement, then a write":   {"mv elsewhere/other etc/ssh/config", "echo >>etc/ssh/config"},
		"a removal":                     {"rm etc/ssh/config"},
		"a new name in a directory":     {"touch etc/pam.d/new"},
		"a directory above moves":       {"mv etc old"},
		"the mode of a directory above": {"chmod 777 etc"},
		"the target of two links":       {"echo >>bin/one"},
		"a link in between":             {"ln -sf ../bin/two alternatives/sudo", "echo >>bin/two"},
		"a name below a link":           {"ln -s elsewhere not", "mkdir elsewhere/yet", "touch elsewhere/yet/there"},
		"a path that appears by steps":  {"mkdir not", "mkdir not/yet", "touch not/yet/there", "echo >>not/yet/there"},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTree(t)
			for _, step := range steps {
				tr.awaitQuiet(":")
				tr.run(step)
				for range 2 {
					if !tr.watch.Changed() {
						t.Fatalf("%q is not noticed until the next Add", step)
					}
				}
			}
		})
	}
}

func TestReadingAFileOrChangingAnUnwatchedOneIsNotAChange(t *testing.T) {
	newTree(t).awaitQuiet(`cat etc/ssh/config etc/sudo >/dev/null; echo >etc/masked; ls etc/pam.d
		echo >>elsewhere/other; touch etc/beside; rm etc/beside`)
}

func TestChangeIsNoticedAfterManyUnrelatedEvents(t *testing.T) {
	tr := newTree(t)
	tr.awaitQuiet(":")
	tr.run("seq -f etc/%0200g 400 | xargs touch; echo >>etc/ssh/config")
	if !tr.watch.Changed() {
		t.Error("it is not noticed")
	}
}

func TestWatcherAssumesAChangeAfterALongTimeWithoutEvents(t *testing.T) {
	tr := newTree(t)
	tr.awaitQuiet(":")
	tr.watch.quietUntil = tr.watch.quietUntil.Add(-maxQuiet)
	if !tr.watch.Changed() {
		t.Error("nothing has changed after maxQuiet")
	}
}

func TestUnwatchablePathAlwaysCountsAsChanged(t *testing.T) {
	for name, path := range map[string]func(dir string) string{
		"the kernel refuses it":                  func(dir string) string { return dir + "/etc/loop/below" },
		"its file system changes without events": func(string) string { return "/proc/uptime" },
	} {
		tr := newTree(t)
		for range 3 {
			tr.watch.Add(append([]string{path(tr.dir)}, tr.paths...)...)
			if !tr.watch.Changed() {
				t.Errorf("%s, and it counts as unchanged", name)
			}
		}
	}
}

func TestMountingAFileSystemCountsAsAChange(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	tr := newTree(t)
	tr.awaitQuiet(":")
	disk := mounttest.NewDisk(t, 1)
	if !tr.watch.Changed() {
		t.Error("it is not noticed")
	}
	tr.paths = []string{disk.Dir + "/file"}
	tr.awaitQuiet(":")
	tr.run("chmod 700 " + disk.Dir)
	if !tr.watch.Changed() {
		t.Error("the mode of a mounted directory is not noticed")
	}
}

func TestNewlyAddedPathCountsAsChanged(t *testing.T) {
	tr := newTree(t)
	tr.awaitQuiet(":")
	tr.watch.Add(tr.dir + "/bin/two")
	if !tr.watch.Changed() {
		t.Error("it counts as unchanged")
	}
}

func TestNilWatchAlwaysReportsChange(t *testing.T) {
	var none *Watch
	none.Add("/")
	if !none.Changed() {
		t.Error("nil says that nothing has changed")
	}
}

func TestPathThatBecomesUnwatchableCountsAsChanged(t *testing.T) {
	tr := newTree(t)
	tr.paths = []string{tr.dir + "/etc/new/below", tr.dir + "/bin/one/below", tr.dir + "/etc/loop"}
	tr.awaitQuiet(":")
	tr.watch.Add(tr.dir + "/etc/loop/below")
	if !tr.watch.Changed() {
		t.Error("it counts as unchanged")
	}
}

// It changes a limit of the whole process, so it must not run in parallel.
func TestAWatchNeedsTwoDescriptorsAndNoMore(t *testing.T) {
	tr := newTree(t)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	// changedWith polls three times while only so many descriptors are free.
	changedWith := func(free int) bool {
		lowest, err := unix.Open("/", unix.O_RDONLY, 0)
		if err = errors.Join(err, unix.Close(lowest),
			unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: uint64(lowest + free), Max: limit.Max})); err != nil {
			t.Fatal(err)
		}
		defer unix.Setrlimit(unix.RLIMIT_NOFILE, &limit)
		for range 3 {
			tr.watch.Add(tr.paths...)
		}
		return tr.watch.Changed()
	}
	if !changedWith(0) || !changedWith(1) {
		t.Error("nothing has changed, although nothing could be watched")
	}
	tr.awaitQuiet(":")
	inotify := tr.watch.inotify
	tr.watch.Add(tr.paths...)
	if tr.watch.inotify != inotify {
		t.Error("it opened another descriptor")
	}
}
