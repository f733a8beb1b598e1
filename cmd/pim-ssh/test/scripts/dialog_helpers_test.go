package scripts

import (
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"
)

// dialog implements "[!] dialog [ROWS] [PROMPT ANSWER]... -- COMMAND...". It runs a command on a terminal of 80 columns,
// answers its prompts in order, and prints what the terminal showed. It fails if the command prints more than ROWS rows
// without a prompt. The answer ^C sends Ctrl-C.
func (s *script) dialog(ts *testscript.TestScript, fails bool, args []string) {
	const columns = 80
	split := slices.Index(args, "--")
	replies := args[:split]
	maxRows := math.MaxInt
	if rows, err := strconv.Atoi(args[0]); err == nil {
		maxRows = rows
		replies = replies[1:]
	}
	near, far, err := terminalPair()
	ts.Check(err)
	defer near.Close()
	ts.Check(unix.IoctlSetWinsize(int(far.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: columns}))
	cmd := s.command(ts, args[split+1:], "TZ", "BROWSER")
	cmd.Env = append(cmd.Env, "NO_COLOR=1")
	cmd.Stdin = far
	cmd.Stdout = far
	cmd.Stderr = far
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	ts.Check(cmd.Start())
	far.Close()
	// Without this timeout, the command would wait forever at an unexpected prompt.
	defer time.AfterFunc(time.Minute, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }).Stop()

	pages := []string{""}
	buffer := make([]byte, 4096)
	for err == nil {
		var n int
		n, err = near.Read(buffer)
		last := len(pages) - 1
		pages[last] += strings.ReplaceAll(string(buffer[:n]), "\r", "")
		if len(replies) > 0 && strings.Contains(pages[last], replies[0]) {
			io.WriteString(near, strings.Replace(replies[1]+"\n", "^C\n", "\x03", 1))
			replies = replies[2:]
			pages = append(pages, "")
		}
	}
	io.WriteString(ts.Stdout(), strings.Join(pages, ""))
	if err := cmd.Wait(); (err != nil) != fails || len(replies) > 0 {
		ts.Fatalf("the command ended with %v; unused replies: %q", err, replies)
	}
	for i, page := range pages {
		if i > 0 {
			_, page, _ = strings.Cut(page, "\n") // skip the echo of the answer
		}
		rows := 0
		for line := range strings.Lines(page) {
			rows += 1 + (utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))-1)/columns
		}
		if rows > maxRows {
			ts.Fatalf("%d rows, want at most %d", rows, maxRows)
		}
	}
}
