package agent

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// testTerminal is a pseudo-terminal with a program on it. It keeps the program's process and what the terminal showed.
type testTerminal struct {
	cmd    *exec.Cmd
	master *os.File

	mu   sync.Mutex
	text strings.Builder
}

// newTestTerminal starts a program as the first of its own session on a terminal of its own; out is where its output
// goes, the terminal when nil.
func newTestTerminal(t *testing.T, out *os.File, program ...string) *testTerminal {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	path, _ := device(unix.Mkdev(majorPseudo, uint32(n))).path()
	slave, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = slave.Close() }()
	s := &testTerminal{cmd: exec.Command(program[0], program[1:]...), master: master}
	s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr = slave, slave, slave
	if out != nil {
		s.cmd.Stdout, s.cmd.Stderr = out, out
	}
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.cmd.Process.Kill(); _ = s.cmd.Wait(); _ = master.Close() })
	return s
}

// startReading starts to read what the terminal shows.
func (s *testTerminal) startReading() {
	go func() {
		buffer := make([]byte, 4096)
		for {
			n, err := s.master.Read(buffer)
			if err != nil {
				return
			}
			s.mu.Lock()
			s.text.Write(buffer[:n])
			s.mu.Unlock()
		}
	}()
}

// output returns everything that the terminal showed; a terminal that is not raw makes \r\n of each \n.
func (s *testTerminal) output() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.ReplaceAll(s.text.String(), "\r\r\n", "\r\n")
}

// moveTo moves the terminal's process into a session of a unit.
func (s *testTerminal) moveTo(t *testing.T, unit system.Cgroup, session string) *testTerminal {
	t.Helper()
	if err := hosttest.MoveProcess(unit.Child(session), s.cmd.Process.Pid); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *testTerminal) device(t *testing.T) device {
	t.Helper()
	m, err := system.ReadStat(s.cmd.Process.Pid)
	if err != nil || m.Terminal == 0 {
		t.Fatalf("no terminal: %v", err)
	}
	return device(m.Terminal)
}

func TestLineIsWrittenOnlyToTheUnitsTerminals(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	one, two, other := newTestTerminal(t, nil, "/bin/sleep", "600"), newTestTerminal(t, nil, "/bin/sleep", "600"),
		newTestTerminal(t, nil, "/bin/sleep", "600")
	one.moveTo(t, unit, "s-1").startReading()
	two.moveTo(t, unit, "s-2").startReading()
	other.startReading()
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
	hosttest.WaitFor(t, "both were told", func() bool {
		return one.output() == "\r\nsoon\r\n" && two.output() == "\r\nsoon\r\n"
	})
	if err := other.device(t).write("last"); err != nil {
		t.Fatal(err)
	}
	hosttest.WaitFor(t, "the third shows its own line", func() bool { return other.output() == "\r\nlast\r\n" })
}

// sudo copies the output of its command's terminal to the outer one, so only the outer one gets the line.
func TestInnerTerminalGetsNoLine(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	outer := newTestTerminal(t, nil, "/bin/sh", "-c",
		"read x; exec script -qfc 'echo begun; exec sleep 600' /dev/null").moveTo(t,
		unit, "s-1")
	outer.startReading()
	if _, err := outer.master.WriteString("\n"); err != nil {
		t.Fatal(err)
	}
	hosttest.WaitFor(t, "a terminal inside the other", func() bool { return strings.Contains(outer.output(), "begun") })
	devices := map[device]bool{}
	for _, m := range system.ProcessesIn(unit) {
		devices[device(m.Terminal)] = true
	}
	found := devicesOf(system.ProcessesIn(unit))
	if len(devices) != 2 || len(found) != 1 || found[0] != outer.device(t) {
		t.Errorf("terminals %v of %v, want the outer %v alone", found, devices, outer.device(t))
	}
}

// Attack: people choose what their processes hold open and what their terminal takes. The agent opens only terminals,
// follows no link, and waits for none.
func TestThreatOnlyTerminalsAreWrittenTo(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := hosttest.OpenUnit(t, u, stemForTests)
	trap, err := os.Create(filepath.Join(t.TempDir(), "trap"))
	if err != nil {
		t.Fatal(err)
	}
	held := newTestTerminal(t, trap, "/bin/sleep", "600").moveTo(t, unit, "s-1")
	if err := unix.IoctlSetInt(int(held.master.Fd()), unix.TCXONC, unix.TCOOFF); err != nil {
		t.Fatal(err)
	}
	full := 0
	for range 2000 { // far more than a terminal holds
		if held.device(t).write(strings.Repeat("x", 1000)) != nil {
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
func TestThreatProgramNameForgesNoTerminal(t *testing.T) {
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
	hosttest.WaitFor(t, "the program runs", func() bool {
		line, err := os.ReadFile("/proc/" + strconv.Itoa(c.Process.Pid) + "/comm")
		return err == nil && strings.HasPrefix(string(line), ")")
	})
	if m, err := system.ReadStat(c.Process.Pid); err != nil || m.Terminal != 0 || m.Parent != os.Getpid() {
		t.Errorf("%+v, %v", m, err)
	}
}
