//go:build root

package terminals

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// The loop that ends grants calls Notify, and must never wait for a terminal.
func TestQueueingATerminalWarningDoesNotBlockWhenTheQueueIsFull(t *testing.T) {
	var journal strings.Builder
	n := NewNotifier(slog.New(slog.NewTextHandler(&journal, nil)))
	for range maxNotices + 1 {
		n.Notify(nil, "your window ends")
	}
	if len(n.notices) != maxNotices || strings.Count(journal.String(), "dropped a warning") != 1 {
		t.Errorf("%d wait: %s", len(n.notices), &journal)
	}
}

// Attack: everybody can mount other terminals in a namespace of their own, with the numbers of other people's
// terminals. The line about alice's window must not appear on those.
func TestThreat_WarningIsNotWrittenToATerminalOfAnotherMountNamespace(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	victim := hosttest.NewTerminal(t, nil, "/bin/sleep", "600")
	victim.StartReading()
	victimsDevice := deviceOf(t, victim)
	path, _ := victimsDevice.path()
	if err := os.Chown(path, hosttest.ErinUID, -1); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	ready := filepath.Join(t.TempDir(), "ready")
	c := exec.Command(hosttest.CompileProgram(t, fmt.Sprintf(`
		unshare(CLONE_NEWNS); mount("none", "/", 0, MS_REC | MS_PRIVATE, 0); mount("devpts", %q, "devpts", 0, "newinstance,ptmxmode=0666,mode=666");
		int n = -1, no = 0; char name[200];
		while (n != %d) { int fd = open(%q, O_RDWR | O_NOCTTY); if (fd < 0) return 1; ioctl(fd, TIOCGPTN, &n); ioctl(fd, TIOCSPTLCK, &no); }
		snprintf(name, sizeof name, "%%s/%%d", %q, n); setsid(); if (open(name, O_RDWR) < 0) return 2;
		creat(%q, 0600); setuid(%d); for (;;) pause();`, dir, unix.Minor(uint64(victimsDevice)), dir+"/ptmx", dir, ready, hosttest.AliceUID)))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	wait.For(t, "her own terminal", func() bool { _, err := os.Stat(ready); return err == nil })
	if err := hosttest.MoveProcess(unit.Child("s-1"), c.Process.Pid); err != nil {
		t.Fatal(err)
	}
	if m, err := system.ReadStat(c.Process.Pid); err != nil || device(m.Terminal) != victimsDevice {
		t.Fatalf("her terminal is %v, want %v: %v", m.Terminal, victimsDevice, err)
	}
	NewNotifier((&hosttest.Journal{}).Logger()).write([]system.Cgroup{unit}, "1 minute left")
	if err := victimsDevice.write("all"); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "what was written", func() bool { return strings.Contains(victim.Output(), "all") })
	if strings.Contains(victim.Output(), "left") {
		t.Errorf("somebody else's terminal shows %q", victim.Output())
	}
}
