package recorder

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/recording/protocol"
)

const (
	patience = 30 * time.Second // how long a required recording waits for an unresponsive agent
	grace    = 2 * time.Second  // between SIGHUP and SIGKILL
	// settling is how long an approved command's background jobs have to finish, or to get the names that the user is told.
	settling = 250 * time.Millisecond
)

func (o options) start(sudo bool, begin recording.Begin) (*protocol.Sender, error) {
	return protocol.Start(protocol.Options{Socket: o.socket, Sudo: sudo, Begin: begin, Required: o.required, Patience: patience})
}

func refused(why error) error {
	return fmt.Errorf("refused: the role requires session recording, and recording cannot start: %w", why)
}

func ended(why error) error {
	return fmt.Errorf("session ended: the role requires session recording, and recording has failed: %w", why)
}

// login is one session of sshd: a shell, a command or a subsystem.
type login struct {
	shell      string
	command    string
	isCommand  bool             // false if the session is a login shell
	isApproved bool             // the command comes from a grant for one command
	input      []byte           // all that such a command can read
	sender     *protocol.Sender // nil if the session is not recorded
	hasRun     atomic.Bool      // the command has started, or is about to

	// mu is held while a process starts, so that no process misses a signal or starts after the session was ended.
	mu     sync.Mutex
	leader int // pid of the last process started, a session leader; 0 if none yet
}

// recordLogin records a login, and tells the launcher how it ended.
func recordLogin(o options) {
	l := &login{shell: cmp.Or(os.Getenv("SHELL"), "/bin/sh")}
	l.command, l.isCommand = os.LookupEnv("SSH_ORIGINAL_COMMAND")
	status, err := l.record(o)
	switch {
	case err == nil:
		tellEnd(status)
	case l.hasRun.Load():
		tellUser(err)
		tellLauncher(stateExited, exitFailed)
	case o.required:
		tellUser(refused(err))
		tellLauncher(stateExited, exitFailed)
	} // if no case matches, an optional recording failed to start, and launch.c runs the command unrecorded
}

// record runs and records the shell or command that the user requested, as sshd would have run it without pim-record.
// It returns the command's exit status. An error means that the command either never started or was ended early.
func (l *login) record(o options) (syscall.WaitStatus, error) {
	restoreEnvironment()
	begin := recording.Begin{Command: l.command}
	run := l.runOnPipes
	if term.IsTerminal(stdin) {
		t, err := openTerminal()
		if err != nil {
			return 0, err
		}
		defer t.restore()
		begin.Columns, begin.Rows = t.copySize()
		begin.Terminal = os.Getenv("TERM")
		run = func() (syscall.WaitStatus, error) {
			if !l.isCommand {
				greet()
			}
			return l.runOnTerminal(t)
		}
	} else if t, found := transferInCommand(l.command); found {
		begin.Transfer = t.kind
		run = func() (syscall.WaitStatus, error) { return l.runTransfer(t) }
	}
	return l.recordRun(o, begin, run)
}

// recordRun starts a recording, and then calls run.
func (l *login) recordRun(o options, begin recording.Begin, run func() (syscall.WaitStatus, error)) (syscall.WaitStatus, error) {
	adoptOrphans()
	var err error
	if l.sender, err = o.start(false, begin); err != nil {
		return 0, err
	}

	status, err := l.supervise(run)
	if lost := l.sender.Close(endOf(status, err)); lost != nil && err == nil {
		tellUser("the end of this session was not recorded: " + lost.Error())
	}
	return status, err
}

// adoptOrphans makes this process a subreaper, so that daemons are reparented to it instead of init. If a process no
// longer descends from its recorder, the agent assumes that it is not being recorded. So if this fails, the agent may
// mistake recorded daemons for unrecorded ones.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// restoreEnvironment undoes the changes that the forced command and its shell made to the environment.
func restoreEnvironment() {
	if home, found := os.LookupEnv("PIM_SSH_HOME"); found {
		os.Setenv("HOME", home)
	}
	for _, name := range recorderVariables {
		os.Unsetenv(name)
	}
}

// supervise calls run and forwards signals to the command meanwhile. It kills the command if a required recording
// fails.
func (l *login) supervise(run func() (syscall.WaitStatus, error)) (syscall.WaitStatus, error) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM)
	var status syscall.WaitStatus
	done := make(chan error, 1)
	go func() {
		var err error
		status, err = run()
		done <- err
	}()

	for {
		select {
		case err := <-done:
			return status, err
		case s := <-signals:
			if !l.signal(s.(unix.Signal)) {
				return 0, fmt.Errorf("%v before the command started", s)
			}
		case <-l.sender.Failed():
			l.end()
			return 0, ended(l.sender.Err())
		}
	}
}

// signal sends s to the command's process group. If the command has not started yet, it returns false and deliberately
// leaves mu locked, so that the command can never start.
func (l *login) signal(s unix.Signal) bool {
	l.mu.Lock()
	if l.leader == 0 {
		return false
	}
	defer l.mu.Unlock()
	_ = unix.Kill(-l.leader, s)
	return true
}

// end kills the command and its jobs. It keeps mu locked, so that no other process can start.
func (l *login) end() {
	l.mu.Lock()
	if l.leader == 0 {
		return
	}
	signalSession(l.leader, unix.SIGHUP)
	for deadline := time.Now().Add(grace); signalSession(l.leader, 0) && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	signalSession(l.leader, unix.SIGKILL)
}

// program is an executable with its arguments.
type program struct {
	path string
	argv []string
}

// inShell returns the shell invocation that sshd would execute without a forced command.
func (l *login) inShell() program {
	if !l.isCommand {
		return program{l.shell, []string{"-" + filepath.Base(l.shell)}}
	}
	return program{l.shell, []string{filepath.Base(l.shell), "-c", l.command}}
}

// startCommand starts the session's command. It tells the launcher (launch.c) first, because the launcher may run the
// command itself if the recorder fails, and the command must not run twice.
func (l *login) startCommand(p program, fds ...int) (pid int, err error) {
	l.hasRun.Store(true)
	tellLauncher(stateStarting, 0)
	if pid, err = l.start(p, fds...); err != nil {
		l.hasRun.Store(false)
		tellLauncher(stateNotStarted, 0)
		return 0, err
	}
	tellLauncher(stateStarted, 0)
	return pid, nil
}

// start starts a program in a new session, as sshd does. If its standard input is a terminal, that becomes the
// controlling terminal.
func (l *login) start(p program, fds ...int) (pid int, err error) {
	attr := &syscall.ProcAttr{Env: os.Environ(), Sys: &syscall.SysProcAttr{Setsid: true, Setctty: term.IsTerminal(fds[0])}}
	for _, fd := range fds {
		attr.Files = append(attr.Files, uintptr(fd))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if pid, err = syscall.ForkExec(p.path, p.argv, attr); err != nil {
		return 0, fmt.Errorf("cannot run %s: %w", p.path, err)
	}
	l.leader = pid
	return pid, nil
}

// wait waits for a child, and meanwhile reaps the orphans that the recorder has adopted. If pid is -1 (the constant
// none), it reaps until no child is left. Only one call may run at a time.
func wait(pid int) (status syscall.WaitStatus, err error) {
	for {
		if reaped, err := syscall.Wait4(-1, &status, 0, nil); err != unix.EINTR && (err != nil || reaped == pid) {
			return status, err
		}
	}
}

func endOf(status syscall.WaitStatus, err error) recording.End {
	switch {
	case err != nil:
		return recording.End{Why: err.Error()}
	case status.Signaled():
		return recording.End{Signal: cmp.Or(unix.SignalName(status.Signal()), status.Signal().String())}
	}
	return recording.End{Status: new(status.ExitStatus())}
}

// runOnPipes runs the command without a terminal, and returns when it has exited and its stdout and stderr are closed.
// As under sshd, a background child that holds either stream keeps the session open, except after an approved command.
func (l *login) runOnPipes() (syscall.WaitStatus, error) {
	in, errIn := newPipe()
	out, errOut := newPipe()
	errs, errErrs := newPipe()
	exited, errExited := newLatch()
	finished, errFinished := newLatch()
	if err := cmp.Or(errIn, errOut, errErrs, errExited, errFinished); err != nil {
		return 0, fmt.Errorf("cannot create pipes: %w", err)
	}

	pid, err := l.startCommand(l.inShell(), in.read, out.write, errs.write)
	if err != nil {
		return 0, err
	}
	release(in.read, out.write, errs.write)

	if l.isApproved {
		l.feed(in.write)
	} else {
		go relay(stream{stdin, in.write, l.recordAs(recording.KindInput)}, exited)
	}
	var outputs sync.WaitGroup
	for _, s := range []stream{{out.read, stdout, l.recordAs(recording.KindOutput)}, {errs.read, stderr, l.recordAs(recording.KindError)}} {
		outputs.Go(func() {
			if s.copy(finished) == errInterrupted {
				_ = s.drain() // and keep the pipe, so that a background job does not die of SIGPIPE before it is named
			} else {
				s.close()
			}
		})
	}

	status, err := wait(pid)
	exited.set()
	childless := make(chan struct{})
	go func() {
		_, _ = wait(none)
		close(childless)
	}()
	if l.isApproved {
		select {
		case <-childless:
		case <-time.After(settling):
		}
		finished.set()
	}
	outputs.Wait()
	return status, err
}

// feed records an approved command's input, and writes it to the command's pipe in the background.
func (l *login) feed(to int) {
	if l.sender != nil && len(l.input) > 0 {
		l.sender.Add(recording.KindInput, l.input)
	}
	go func() {
		_ = writeAll(to, l.input) // the command need not read it all
		release(to)
	}()
}

// relay copies a stream and then closes it.
func relay(s stream, until latch) {
	_ = s.copy(until)
	s.close()
}

// close closes both sides, so that the reader sees end of file and the writer gets SIGPIPE. Standard error stays open for
// the recorder's own messages.
func (s stream) close() {
	release(s.from)
	if s.to != stderr {
		release(s.to)
	}
}

func (l *login) recordAs(kind recording.Kind) func([]byte) {
	if l.sender == nil {
		return nil
	}
	return func(data []byte) { l.sender.Add(kind, data) }
}

// signalSession signals the processes of a session, and reports whether it reached any. A shell's jobs are in its
// session, but not in its process group.
func signalSession(leader int, signal unix.Signal) (reached bool) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p, err := readProcess(pid); err == nil && p.session == leader && p.state != 'Z' {
			reached = unix.Kill(pid, signal) == nil || reached
		}
	}
	return reached
}
