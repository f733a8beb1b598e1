package recorder

/*
#cgo CFLAGS: -Wall -fstack-protector-strong
#cgo LDFLAGS: -Wl,-z,relro,-z,now
#include <stdlib.h>
#include "launch.h"
*/
import "C"

import (
	"fmt"
	"runtime"
	"sync"
	"syscall"
	"unsafe"
)

// The descriptors that launch.c has prepared.
const (
	starter = C.PIM_STARTER
	stderr  = C.PIM_ERRORS
)

// The states that a login's recorder tells its launcher; see launch.h.
const (
	stateNotStarted = C.PIM_NOT_STARTED
	stateStarting   = C.PIM_STARTING
	stateStarted    = C.PIM_STARTED
	stateExited     = C.PIM_EXITED
	stateSignalled  = C.PIM_SIGNALLED
)

// exitFailed is the exit code if the recorder refused or ended the command.
const exitFailed = C.PIM_EXIT_FAILED

var (
	recorderVariables = goStrings(C.pim_recorder_variables[:])
	sftpDirs          = goStrings(C.pim_sftp_dirs[:])
)

func goStrings(all []*C.char) (texts []string) {
	for _, s := range all {
		texts = append(texts, C.GoString(s))
	}
	return texts
}

// options are the command-line options of the login and sudo modes.
type options struct {
	socket   string // path of the agent's socket
	required bool
}

// Run records the login or the sudo run, or runs the approved command, that the program's arguments name, and returns the program's exit code. If the
// arguments are not valid, it does nothing and returns false.
func Run() (code int, isValid bool) {
	arguments := C.pim_arguments
	if !arguments.valid {
		return 0, false
	}
	o := options{socket: C.GoString(arguments.socket), required: bool(arguments.required)}
	reserveThreads(o.required)
	if arguments.sudo {
		return recordSudo(o), true
	}
	if arguments.command {
		tellLauncher(stateExited, runCommand(o))
		return 0, true
	}
	recordLogin(o) // the launcher, not this process, passes on the session's exit status
	return 0, true
}

// reserveThreads starts all the threads that the recorder may need, and the Go runtime keeps them for reuse. The
// runtime crashes if it cannot start a thread, for example on a host that has run out of pids. This moves such a
// crash from the middle of a session to startup.
//
// If recording is optional, the recorder must not use up the pids that the session itself needs. To check that enough
// are left, reserveThreads then starts a few extra threads and lets them exit.
func reserveThreads(required bool) {
	const (
		// The value for GOMAXPROCS. Each stream's goroutine blocks in a system call. With a value below the number of
		// streams, the echo of a keystroke would have to wait for Go's scheduler.
		processors = 8
		// The number of threads that may be blocked at once. They wait for the streams, the child or sudo, the agent,
		// signals and Go's network poller.
		waiting    = 10
		forSession = 8
	)
	// With idle processors, the runtime asks for spare threads, and creates them in the background, possibly after the
	// command has started. With one processor, nothing runs until the thread that was asked for exists.
	runtime.GOMAXPROCS(1)
	defer runtime.GOMAXPROCS(processors)
	count := processors + waiting
	if !required {
		count += forSession
	}

	var started, finished sync.WaitGroup
	started.Add(count)
	for i := range count {
		finished.Go(func() {
			runtime.LockOSThread()
			started.Done()
			started.Wait()
			// Unlock only the threads that we want to keep. Go ends the others, because their goroutines exit while
			// locked.
			if i < processors+waiting {
				runtime.UnlockOSThread()
			}
		})
	}
	finished.Wait()
}

func tellLauncher(state, number byte) { _ = writeAll(starter, []byte{state, number}) }

// tellEnd tells the launcher to exit with the command's exit code or signal.
func tellEnd(status syscall.WaitStatus) {
	if status.Signaled() {
		tellLauncher(stateSignalled, byte(status.Signal()))
	} else {
		tellLauncher(stateExited, byte(status.ExitStatus()))
	}
}

// tellUser prints a line on the session's standard error.
func tellUser(what any) { _ = writeAll(stderr, fmt.Appendln(nil, "pim-ssh:", what)) }

// localAccount returns the ids of an account in /etc/passwd.
func localAccount(name string) (uid, gid int, found bool) {
	text := C.CString(name)
	defer C.free(unsafe.Pointer(text))
	var u, g C.uint
	found = bool(C.pim_local_account(text, &u, &g))
	return int(u), int(g), found
}
