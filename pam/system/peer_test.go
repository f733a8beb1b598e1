//go:build root

package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
)

// The caller is like sudo: its effective uid is root's, and its real uid is that of the user.
func TestSocketPeerIsIdentifiedOnlyWhileItsProcessLives(t *testing.T) {
	path := t.TempDir() + "/s"
	listener, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(listener)
	if _, err := SocketPeer(listener); !strings.Contains(fmt.Sprint(err), "pid is unknown") {
		t.Errorf("a socket without a pid: %v", err)
	}
	must(t, errors.Join(unix.Bind(listener, &unix.SockaddrUnix{Name: path}), unix.Listen(listener, 1)))
	caller := exec.CommandContext(t.Context(), "perl", "-MSocket", "-e",
		`$< = 61001; socket(S, AF_UNIX, SOCK_STREAM, 0); connect(S, pack_sockaddr_un($ARGV[0])); sleep 600`, path)
	must(t, caller.Start())
	conn, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC)
	must(t, err)
	defer unix.Close(conn)
	p, err := SocketPeer(conn)
	must(t, err)
	defer p.Close()
	process, err := p.Process()
	if err != nil || process.PID != caller.Process.Pid || process.Start == 0 || p.EffectiveUID != 0 ||
		p.RealUID != 61001 {
		t.Errorf("%+v, %+v, %v", p, process, err)
	}
	if uid, err := RealUID(p.PID); uid != 61001 || err != nil {
		t.Errorf("/proc says %d, %v", uid, err)
	}

	_ = caller.Process.Kill()
	_ = caller.Wait()
	if again, err := SocketPeer(conn); err == nil {
		t.Errorf("after its exit: %+v", again)
	}
	successor := Peer{PID: os.Getpid(), Pidfd: p.Pidfd} // another process has the pid now
	if _, err := successor.Process(); err == nil || successor.ReadRealUID() == nil {
		t.Errorf("another process counts as the caller: %+v", successor)
	}
	_, errProcess := p.Process()
	for _, err := range []error{errProcess, p.ReadRealUID()} {
		if !errors.Is(err, unix.ENOENT) {
			t.Errorf("after its exit: %v", err)
		}
	}
}

func TestReadingAUIDFromAMalformedProcStatusFileFails(t *testing.T) {
	for _, status := range []string{"", "Name:\tUid: 0 0 0\n", "Uid:\t0\n", "Uid:\tx\t0\t0\t0\n"} {
		if uid, err := ParseRealUID(1, []byte(status)); err == nil {
			t.Errorf("%q: %d", status, uid)
		}
	}
}

func TestCraftedProcessNameCannotFoolTheProcStatParser(t *testing.T) {
	const rest = " 2 3 4 5 0 0 0 0 0 0 0 0 0 0 0 0 0 0 99"
	for line, want := range map[string]Stat{
		"1 (a) T 9 (b) S" + rest: {Process{1, 99}, "a) T 9 (b", 2, 4, 5, false, false},
		"() T" + rest:            {Process{1, 99}, "", 2, 4, 5, true, false},
		"1 a) S" + rest:          {},
		"1 ) (" + rest:           {},
		"1 (a) S" + rest[2:]:     {},
		"1 (a) S x" + rest[2:]:   {},
	} {
		if got, err := ParseStat(1, []byte(line)); got != want || (err != nil) != (want == Stat{}) {
			t.Errorf("%q: %+v, %v", line, got, err)
		}
	}
}

func TestSessionBelongsToTheGrantThatAllowedIt(t *testing.T) {
	asked := Session{Stem: "ends-first"}
	running := Session{Stem: "ends-first", Grants: []broker.Stem{"allows",
		"ends-first"},
		Account: "root"}
	if asked.AllowedBy() != "ends-first" || running.AllowedBy() != "allows" || !asked.IsPending() ||
		running.IsPending() {
		t.Errorf("%+v, %+v", asked, running)
	}
}
