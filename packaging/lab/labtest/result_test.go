package labtest

import (
	"errors"
	"os/exec"
	"syscall"
	"testing"
)

func TestKillingAFinishedCommandSparesAProcessThatReusedItsPID(t *testing.T) {
	finished := exec.Command("true")
	other := exec.Command("sleep", "600")
	other.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := errors.Join(finished.Run(), other.Start()); err != nil {
		t.Fatal(err)
	}
	finished.Process.Pid = other.Process.Pid

	killGroup(finished)

	if err := other.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := other.Wait(); exitCode(err) != 128+int(syscall.SIGTERM) {
		t.Errorf("the other command ended with %v, before it was told to", err)
	}
}
