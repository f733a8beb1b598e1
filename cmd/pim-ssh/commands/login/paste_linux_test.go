package login

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// screen is the user's end of a terminal with 40 columns.
type screen struct {
	*computer
	pty    *os.File
	unread string
}

func (c *computer) onTerminal(script string) *screen {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	c.must(err)
	s := &screen{computer: c, pty: os.NewFile(uintptr(fd), "pty")}
	c.must(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	c.must(unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 40}))
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	c.must(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	c.must(err)
	defer tty.Close()
	cmd := c.shell(script)
	cmd.Stdin = tty
	cmd.Stdout = tty
	cmd.Stderr = tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	c.must(cmd.Start())
	c.t.Cleanup(func() { s.pty.Close(); cmd.Wait() })
	return s
}

// expect reads up to the next match of the pattern, and returns the match.
func (s *screen) expect(pattern string) string {
	s.t.Helper()
	s.must(s.pty.SetDeadline(time.Now().Add(time.Minute)))
	wanted := regexp.MustCompile(pattern)
	buffer := make([]byte, 4096)
	for !wanted.MatchString(s.unread) {
		n, err := s.pty.Read(buffer)
		if err != nil {
			s.t.Fatalf("no %q (%v) in:\n%s", pattern, err, s.unread)
		}
		s.unread += string(buffer[:n])
	}
	match := wanted.FindString(s.unread)
	_, s.unread, _ = strings.Cut(s.unread, match)
	return strings.TrimSpace(match)
}

func (s *screen) send(keys string) {
	_, err := s.pty.WriteString(keys)
	s.must(err)
}

// loginURL matches the login URL, which must be on one line however narrow the terminal is. See
// https://github.com/Thunder-Compute/thunder-cli/issues/12.
const loginURL = `https://\S+\r`

func TestLoginAcceptsRedirectURLPastedIntoTerminal(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ script, old, new string }{
		"over ssh":           {script: "BROWSER= SSH_CONNECTION=1 login"},
		"the browser failed": {script: "BROWSER=false login"},
		// https://github.com/entireio/cli/issues/1707
		"the browser opens, but cannot reach our port": {script: "BROWSER=true login"},
		"with --check":                     {script: "login --check --no-browser"},
		"the address bar hides the scheme": {"login --no-browser", "http://", " "},
		// https://github.com/focus-time/focus-time-app/pull/39
		"longer than a terminal's line buffer": {"login --no-browser", "?", "?session_state=" + strings.Repeat("x", 5000) + "&"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newComputer(t, nil).onTerminal(test.script + "; echo exit $?")
			address := s.expect(loginURL)
			back, err := s.corp.Redirect("zoe", address)
			s.must(err)
			s.expect("paste")
			for _, wrong := range []string{"hello", address, strings.Replace(back.String(), "state=", "state=old", 1)} {
				s.send(wrong + "\r")
				s.expect("\nthat is not the URL")
			}
			s.send(strings.Replace(back.String(), test.old, test.new, 1) + "#\r")
			s.expect("(?s)zoe@corp.*exit 0")
		})
	}
}

func TestLoginLeavesTheTerminalUsable(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	s := c.onTerminal("THEN_ASK=Reason login")
	s.expect("Reason: ")
	s.send("firx\x7fe\r")
	s.expect("the answer is fire")

	s = c.onTerminal("trap : INT; login --no-browser; stty -a")
	s.expect("paste")
	s.send("\x03")
	s.expect(`\sicanon`)

	// The kernel stops a background job that reads or configures its terminal.
	c.onTerminal("set -m; login & wait $!; echo exit $?").expect("exit 0")
}
