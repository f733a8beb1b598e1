package system

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"
)

func TestRereadingAProcFileGivesFreshContentUntilTheProcessExits(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "60")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	var files KernelFiles
	pid := child.Process.Pid
	read := func() string { return files.Read(fmt.Sprintf("/proc/%d/stat", pid)) }
	if stat, err := ParseStat(pid, []byte(read())); err != nil || stat.IsStopped {
		t.Errorf("running: %+v, %v", stat, err)
	}
	_ = child.Process.Signal(syscall.SIGSTOP)
	_, _ = syscall.Wait4(pid, nil, syscall.WUNTRACED, nil)
	if stat, err := ParseStat(pid, []byte(read())); err != nil || !stat.IsStopped {
		t.Errorf("stopped: %+v, %v", stat, err)
	}
	_ = child.Process.Kill()
	_ = child.Wait()
	if text := read() + read(); text != "" || len(files.open) > 0 {
		t.Errorf("gone: %q, with %d open files", text, len(files.open))
	}
}
