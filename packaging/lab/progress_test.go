//go:build lab

package lab

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// A pipe behind the lab ends only when every process that the lab started has closed it.
func TestFailedLabDebianInstallLeavesNoProgressProcessRunning(t *testing.T) {
	parallel(t)
	cache := t.TempDir()
	cmd := exec.Command("./lab", "trees")
	cmd.Env = append(os.Environ(), "LAB=no-mirror", "LAB_CACHE="+cache, "LAB_MIRROR=file:"+cache+"/none")
	output, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	said := make(chan string, 1)
	go func() {
		all, _ := io.ReadAll(output)
		said <- string(all)
	}()
	select {
	case text := <-said:
		if err := cmd.Wait(); !errors.As(err, new(*exec.ExitError)) || !strings.Contains(text, "another mirror") {
			t.Errorf("%v: %s", err, text)
		}
	case <-time.After(2 * time.Minute):
		t.Error("the lab's output does not end")
	}
}
