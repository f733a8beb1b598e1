package main

import (
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"
)

// dialogue [TEXT ANSWER]... -- COMMAND ARG... runs a command on a terminal of 80×24, and types each answer once its text
// has appeared. The answer ^C is that key. What the terminal received becomes the script's stdout.
func (s *script) dialogue(ts *testscript.TestScript, fails bool, args []string) {
	end := slices.Index(args, "--")
	steps := args[:end]
	near, far, err := terminalPair()
	ts.Check(err)
	defer near.Close()
	ts.Check(unix.IoctlSetWinsize(int(far.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	cmd := s.command(ts, args[end+1:], "TZ", "BROWSER")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = far, far, far
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	ts.Check(cmd.Start())
	far.Close()
	// A question that is not expected would wait forever.
	defer time.AfterFunc(time.Minute, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }).Stop()

	shown := ""
	answered := 0
	buffer := make([]byte, 4096)
	for {
		n, err := near.Read(buffer)
		if err != nil {
			break
		}
		shown += string(buffer[:n])
		if len(steps) > 0 && strings.Contains(shown[answered:], steps[0]) {
			io.WriteString(near, strings.Replace(steps[1]+"\n", "^C\n", "\x03", 1))
			answered = len(shown)
			steps = steps[2:]
		}
	}
	io.WriteString(ts.Stdout(), colourCodes.ReplaceAllString(strings.ReplaceAll(shown, "\r", ""), ""))
	if err := cmd.Wait(); (err != nil) != fails || len(steps) > 0 {
		ts.Fatalf("exit: %v; steps left: %q", err, steps)
	}
}
