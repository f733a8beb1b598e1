package recorder

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
)

// runTransfer runs a file transfer directly on the recorder's standard input and output, so the data is never copied.
// No shell gets those descriptors, because its startup files could read commands from them.
func (l *login) runTransfer(t transfer) (syscall.WaitStatus, error) {
	if !strings.HasPrefix(l.command, internalSFTP) { // sshd runs internal-sftp without a shell
		var err error
		if t, err = l.expand(); err != nil {
			l.sender.Add(recording.KindNote, fmt.Appendf(nil, "recorded as an ordinary command, not as a file transfer: %v", err))
			return l.runOnPipes()
		}
	}

	errs, err := newPipe()
	if err != nil {
		return 0, fmt.Errorf("cannot create pipes: %w", err)
	}
	messages := stream{errs.read, stderr, l.recordAs(recording.KindError)}
	if filepath.Base(t.path) == "sftp-server" {
		t.argv, messages = l.logSFTP(t.argv, errs.read)
	}

	pid, err := l.startCommand(t.program, stdin, stdout, errs.write)
	if err != nil {
		return 0, err
	}
	release(stdin, stdout, errs.write)

	var output sync.WaitGroup
	defer output.Wait()
	output.Go(func() { relay(messages, never) })
	return wait(pid)
}

// expand has the account's shell expand the command's wildcards and variables, without running the command. The shell
// reads its startup files, as it would under sshd, and the recorder then takes over its umask and working directory.
// Startup files can affect the expansion, so expand checks again that the result is a file transfer.
func (l *login) expand() (transfer, error) {
	shell := l.shell
	switch filepath.Base(shell) {
	case "bash", "dash", "ksh", "sh", "zsh":
	case "csh", "fish", "tcsh": // these shells do not use POSIX syntax
		shell = "/bin/sh"
	default:
		return transfer{}, fmt.Errorf("the shell %s may restrict what the account runs", shell)
	}

	answer, err := l.ask(program{shell, []string{filepath.Base(shell), "-c", `{ umask; printf '\000%s' "$PWD" ` + l.command + "; } >&3"}})
	if err != nil {
		return transfer{}, err
	}

	fields := strings.Split(answer, "\x00")
	umask, err := strconv.ParseUint(strings.TrimSpace(fields[0]), 8, 9)
	if err != nil || len(fields) < 3 {
		return transfer{}, errors.New("the shell did not expand the command")
	}

	t, found := transferIn(fields[2:])
	if !found {
		return transfer{}, errors.New("after shell expansion the command is not a file transfer")
	}
	if typed, _ := splitWords(l.command); !slices.Equal(typed, fields[2:]) {
		l.sender.Add(recording.KindNote, fmt.Appendf(nil, "expanded to %q", fields[2:]))
	}

	unix.Umask(int(umask))
	_ = os.Chdir(fields[1]) // sshd also continues if the home directory is missing
	return t, nil
}

// ask runs a program without input, and returns what it writes to descriptor 3. The program's other output is recorded
// and forwarded to standard error. ask does not wait for background children.
func (l *login) ask(p program) (string, error) {
	null, errNull := openNull()
	out, errOut := newPipe()
	fd, errFile := unix.MemfdCreate("answer", unix.MFD_CLOEXEC)
	exited, errExited := newLatch()
	if err := cmp.Or(errNull, errOut, errFile, errExited); err != nil {
		return "", err
	}
	answer := os.NewFile(uintptr(fd), "the shell's answer")
	defer answer.Close()

	pid, err := l.start(p, null, out.write, out.write, fd)
	release(null, out.write)
	if err != nil {
		return "", err
	}

	go func() {
		_, _ = wait(pid)
		exited.set()
	}()
	output := stream{out.read, stderr, l.recordAs(recording.KindError)}
	if output.copy(exited) == errInterrupted && output.drain() == nil {
		go relay(output, never)
	} else {
		release(out.read)
	}

	poll(int(exited), unix.POLLIN, -1)
	const most = 8 << 20 // larger than the kernel's limit on argument size
	words, err := io.ReadAll(io.NewSectionReader(answer, 0, most))
	return string(words), err
}
