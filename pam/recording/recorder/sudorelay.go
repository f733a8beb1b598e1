package recorder

import (
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
)

// relay records and forwards the command's streams. When the command exits, relay makes sudo wait until all of the
// command's output has been forwarded. If background children still hold a stream open, relay continues after sudo has
// exited.
func (r *run) relay() {
	finishing := make(chan struct{})
	drained, done := r.startStreams(finishing)
	select {
	case <-finishing:
	case <-r.sender.Failed():
		r.endCommand(finishing)
		return
	}

	if r.await(drained, nil) {
		r.settleInput()
		// Give the pipes a moment to close. Even if there are no background children, sudo's monitor process holds the
		// pipes open, and it exits slightly later than the command.
		if r.await(done, time.After(100*time.Millisecond)) {
			r.close()
			r.answer(nil)
			return
		}
	}

	if err := r.sender.Err(); err != nil {
		r.answer(ended(err))
		return
	}
	r.answer(nil)
	r.await(done, nil)
	r.close()
}

// close ends the recording without an exit status, because sudo does not pass the status to PAM.
func (r *run) close() { _ = r.sender.Close(recording.End{}) }

func (r *run) await(event <-chan struct{}, limit <-chan time.Time) bool {
	select {
	case <-event:
		return true
	case <-limit:
	case <-r.sender.Failed():
	}
	return false
}

// startStreams starts copying the streams, and signals progress by closing three channels: "finishing" when the command
// has exited, "drained" when its output has been forwarded, and "done" when all streams have ended.
func (r *run) startStreams(finishing chan<- struct{}) (drained, done <-chan struct{}) {
	var draining, copying sync.WaitGroup
	carried := map[int]bool{}
	if r.input != nil {
		carried[stdin] = true
		copying.Go(func() {
			r.check("read", r.input.copy())
			release(stdin, r.input.to)
		})
	}

	for _, s := range r.outputs {
		carried[s.to] = true
		draining.Add(1)
		copying.Go(func() {
			err := s.copy(r.exited)
			if err == errInterrupted {
				err = s.drain()
			}
			r.check("write", err)
			draining.Done()
			if err == nil {
				_ = s.copy(never)
			}
			release(s.from, s.to)
		})
	}

	for _, fd := range []int{stdin, stdout, stderr} {
		if !carried[fd] {
			release(fd)
		}
	}

	go func() {
		hearModule()
		r.exited.set()
		close(finishing)
	}()
	return whenDone(&draining), whenDone(&copying)
}

func whenDone(group *sync.WaitGroup) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()
	return done
}

// check saves an I/O error from relaying, such as a full disk, so that sudo can report it later. The command cannot see
// the error itself, because it uses our pipes.
func (r *run) check(verb string, err error) {
	if err != nil && err != io.EOF && err != unix.EPIPE && err != unix.ECONNRESET {
		r.failures <- fmt.Errorf("cannot %s for the command: %w", verb, err)
	}
}

// answer sends the PAM module the final message, which sudo waits for before it exits. If err is set or relaying
// failed, sudo prints the error and exits with status 1.
func (r *run) answer(err error) {
	if err == nil && len(r.failures) > 0 {
		err = <-r.failures
	}
	text := "."
	if err != nil {
		text = err.Error()
	}
	_ = unix.Sendmsg(starter, []byte(text), nil, nil, unix.MSG_NOSIGNAL) // sudo may have been killed
}

// endCommand ends the command by sending SIGALRM to sudo, which treats that as a command timeout. sudo then sends the
// command SIGHUP, SIGTERM and SIGKILL.
func (r *run) endCommand(finishing <-chan struct{}) {
	r.sudo.send(unix.SIGALRM)
	select {
	case <-finishing:
		r.answer(ended(r.sender.Err()))
	case <-time.After(5 * grace):
		r.sudo.send(unix.SIGKILL)
	}
}
