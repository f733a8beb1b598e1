package brokertest

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

// Partition runs a shell command that mounts a file system at $AT in a private mount namespace, and returns a path to
// the mount. The mount disappears when the test ends. It needs root.
func Partition(t testing.TB, mount string) string {
	t.Helper()
	at := t.TempDir()
	holder := exec.Command("unshare", "-m", "sh", "-ec", mount+`; echo mounted; exec sleep infinity`)
	holder.Env = append(os.Environ(), "AT="+at, "IMAGE="+filepath.Join(t.TempDir(), "image"))
	holder.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	holder.Stderr = os.Stderr
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = holder.Process.Kill()
		_ = holder.Wait()
	})

	if line, err := bufio.NewReader(out).ReadString('\n'); line != "mounted\n" {
		t.Fatalf("nothing was mounted: %q, %v", line, err)
	}
	return fmt.Sprintf("/proc/%d/root%s", holder.Process.Pid, at)
}

// Fill uses up all free space in dir, and returns the path of the file that it wrote.
func Fill(t testing.TB, dir string) (file string) {
	t.Helper()
	filler, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer filler.Close()
	for size := 1 << 20; size > 0; {
		if _, err := filler.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return filler.Name()
}
