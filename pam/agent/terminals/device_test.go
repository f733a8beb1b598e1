//go:build root

package terminals

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

const stemForTests = broker.Stem("abcdefghijklmnopqrstuvwx27")

func deviceOf(t *testing.T, s *hosttest.Terminal) device {
	t.Helper()
	m, err := system.ReadStat(s.Cmd.Process.Pid)
	if err != nil || m.Terminal == 0 {
		t.Fatalf("no terminal: %v", err)
	}
	return device(m.Terminal)
}

func TestNoticeIsWrittenOnlyToTerminalsInGrantsUnit(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	one := hosttest.NewTerminal(t, nil, "/bin/sleep", "600")
	two := hosttest.NewTerminal(t, nil, "/bin/sleep", "600")
	other := hosttest.NewTerminal(t, nil, "/bin/sleep", "600")
	one.MoveTo(t, unit, "s-1").StartReading()
	two.MoveTo(t, unit, "s-2").StartReading()
	other.StartReading()
	if err := hosttest.MoveProcess(unit.Child("s-3"), hosttest.StartShell(t, "sleep 600").Process.Pid); err != nil { // without a terminal
		t.Fatal(err)
	}
	found := devicesOf(system.ProcessesIn(unit))
	if len(found) != 2 {
		t.Fatalf("%d terminals, want 2", len(found))
	}
	for _, f := range found {
		if err := f.write("soon"); err != nil {
			t.Fatal(err)
		}
	}
	wait.For(t, "both were told", func() bool {
		return one.Output() == "\r\nsoon\r\n" && two.Output() == "\r\nsoon\r\n"
	})
	if err := deviceOf(t, other).write("last"); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the third shows its own line", func() bool { return other.Output() == "\r\nlast\r\n" })
}

// sudo copies the output of its command's terminal to the outer one, so only the outer one gets the line.
func TestNoticeIsWrittenToOuterTerminalNotNestedOne(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	outer := hosttest.NewTerminal(t, nil, "/bin/sh", "-c",
		"read x; exec script -qfc 'echo begun; exec sleep 600' /dev/null").MoveTo(t,
		unit, "s-1")
	outer.StartReading()
	if _, err := outer.Master.WriteString("\n"); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "a terminal inside the other", func() bool { return strings.Contains(outer.Output(), "begun") })
	devices := map[device]bool{}
	for _, m := range system.ProcessesIn(unit) {
		devices[device(m.Terminal)] = true
	}
	found := devicesOf(system.ProcessesIn(unit))
	if len(devices) != 2 || len(found) != 1 || found[0] != deviceOf(t, outer) {
		t.Errorf("terminals %v of %v, want the outer %v alone", found, devices, deviceOf(t, outer))
	}
}

// Attack: people choose what their processes hold open and what their terminal takes. The agent opens only terminals,
// follows no link, and waits for none.
func TestThreat_NoticesAreWrittenOnlyToTerminalsAndNeverBlock(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	trap, err := os.Create(filepath.Join(t.TempDir(), "trap"))
	if err != nil {
		t.Fatal(err)
	}
	held := hosttest.NewTerminal(t, trap, "/bin/sleep", "600").MoveTo(t, unit, "s-1")
	if err := unix.IoctlSetInt(int(held.Master.Fd()), unix.TCXONC, unix.TCOOFF); err != nil {
		t.Fatal(err)
	}
	full := 0
	for range 2000 { // far more than a terminal holds
		if deviceOf(t, held).write(strings.Repeat("x", 1000)) != nil {
			full++
		}
	}
	if full == 0 {
		t.Error("a terminal that nobody reads took everything")
	}
	if is, err := trap.Stat(); err != nil || is.Size() != 0 {
		t.Errorf("what the process holds open was written to: %v, %v", is, err)
	}
	for sentence, device := range map[string]device{
		"none": 0, "a disk": device(unix.Mkdev(8, 0)), "memory": device(unix.Mkdev(1, 1)),
		"whoever's terminal it is": device(unix.Mkdev(5, 0)),
		"a terminal that is gone":  device(unix.Mkdev(majorPseudo, 1<<19)),
		"the console in front":     device(unix.Mkdev(majorVirtual, 0)),
	} {
		if err := device.write("x"); err == nil {
			t.Errorf("%s was written to", sentence)
		}
	}
}

// Attack: a program's own name is in the line of /proc from which the agent reads its terminal.
func TestThreat_ProcessNameCannotSpoofTTYInProcStat(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, ") S 1 1 1 34816")
	data, err := os.ReadFile("/bin/sleep")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, data, 0o755); err != nil {
		t.Fatal(err)
	}
	c := exec.Command(name, "600")
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	wait.For(t, "the program runs", func() bool {
		line, err := os.ReadFile("/proc/" + strconv.Itoa(c.Process.Pid) + "/comm")
		return err == nil && strings.HasPrefix(string(line), ")")
	})
	if m, err := system.ReadStat(c.Process.Pid); err != nil || m.Terminal != 0 || m.Parent != os.Getpid() {
		t.Errorf("%+v, %v", m, err)
	}
}
