package recorder

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/recording/protocol"
)

// run is the state for recording one sudo run. The recorder takes over sudo's standard input, output and error, and
// gives sudo pipes to use instead.
type run struct {
	sudo     signaller
	terminal uint32 // the device number of sudo's controlling terminal, or 0
	sender   *protocol.Sender

	swaps   map[int]int // maps each of sudo's descriptor numbers to our descriptor that will replace it
	input   *input      // nil if standard input is not recorded
	outputs []stream
	exited  latch // set when the command has exited

	failures chan error // I/O errors that the command cannot see, because it uses the pipes
}

// recordSudo records the sudo run that started this process. It returns an exit code once every process has closed the
// run's output streams.
//
// It talks to pam_pim.so, which runs inside sudo, over an inherited socket (the constant starter).
// pam/module/recorder.c describes the messages.
func recordSudo(o options) int {
	// Signals that end the command must not end the recorder, which still has to pass on the command's final output.
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGTERM)
	peer, err := unix.GetsockoptUcred(starter, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		tellUser("pim-record sudo can only be started by pam_pim.so; see pim-record(8)")
		return exitFailed
	}

	r, err := joinSudo(o, int(peer.Pid))
	if err != nil {
		_ = unix.Sendmsg(starter, []byte(err.Error()), nil, nil, unix.MSG_NOSIGNAL)
		return exitFailed
	}
	r.relay()
	return 0
}

// joinSudo begins the recording, and makes sudo replace its streams with pipes to the recorder. If it returns an error,
// sudo still has its original streams.
func joinSudo(o options, pid int) (*run, error) {
	log := takeLog(pid)
	sudo, errProcess := readProcess(pid)
	line, errLine := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	signals, errSignals := newSignaller(pid)
	exited, errExited := newLatch()
	err := cmp.Or(errProcess, errLine, errSignals, errExited, dropPrivileges())
	if err != nil {
		return nil, err
	}

	args := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	r := &run{sudo: signals, terminal: sudo.terminal, swaps: map[int]int{}, exited: exited, failures: make(chan error, 8)}
	begin := beginOf(args, log)
	if r.sender, err = o.start(true, begin); err != nil {
		return nil, err
	}

	if r.terminal != 0 && !log.hasTerminal() {
		why := errors.New("sudo is not logging terminal output for pim-ssh; ask an operator to run `pim-hostd " +
			"doctor` on this host")
		if o.required {
			_ = r.sender.Close(recording.End{Why: refused(why).Error()})
			return nil, why
		}
		r.sender.Gap("terminal output is not recorded, because sudo is not logging it for pim-ssh")
	}

	if err = cmp.Or(r.pipeLog(log), r.pipeStreams(begin.Transfer != "")); err == nil {
		printSudoNotice(args)
		err = r.handOver()
	}
	if err != nil {
		r.sender.Gap("nothing is recorded: " + err.Error())
		_ = r.sender.Close(recording.End{Why: err.Error()})
		return nil, err
	}
	return r, nil
}

// handOver sends the replacement descriptors in r.swaps to the PAM module inside sudo, and waits until the module
// confirms that it has installed them.
func (r *run) handOver() error {
	numbers := binary.NativeEndian.AppendUint32(nil, uint32(len(r.swaps)))
	var fds []int
	ours := map[int]bool{}
	for theirs, fd := range r.swaps {
		numbers = binary.NativeEndian.AppendUint32(numbers, uint32(theirs))
		fds = append(fds, fd)
		ours[fd] = true
	}

	if err := unix.Sendmsg(starter, numbers, unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL); err != nil {
		return err
	}
	for fd := range ours {
		release(fd)
	}
	if !hearModule() {
		return errors.New("sudo did not accept the recorder's pipes")
	}
	return nil
}

// hearModule waits for the module's next message. It returns false if sudo has closed the socket.
func hearModule() bool {
	for {
		if n, err := unix.Read(starter, make([]byte, 1)); err != unix.EINTR {
			return n == 1
		}
	}
}
