package agent

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

func TestDaemonThatSurvivedGrantEndIsNotReportedAsStopped(t *testing.T) {
	zombie := exec.Command("true")
	if err := zombie.Start(); err != nil {
		t.Fatal(err)
	}
	defer zombie.Wait()
	if err := unix.Waitid(unix.P_PID, zombie.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil); err != nil {
		t.Fatal(err)
	}

	found := []system.Stat{{Name: "reused-pid", Process: system.Process{PID: os.Getpid()}}}
	for name, pid := range map[string]int{"survivor": os.Getpid(), "zombie": zombie.Process.Pid} {
		stat, err := system.ReadStat(pid)
		if err != nil {
			t.Fatal(err)
		}
		stat.Name = name
		found = append(found, stat)
	}

	want := []string{"stopped background processes: reused-pid, zombie"}
	if got := new(Agent).notesOnEnd(ledger.Grant{}, found); !slices.Equal(got, want) {
		t.Errorf("got the notes %q, want %q", got, want)
	}
}
