// Command pim-record records an SSH session or a sudo run and sends the recording to the host's agent. sshd starts it
// as a forced command, and pam_pim.so starts it inside sudo. It has no privileges of its own, no settings and no files;
// see pim-record(8).
//
// The implementation is in pam/recording/recorder.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"pim-ssh/cmd/internal/about"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/recording/recorder"
)

// exitFailed says that the recorder refused or ended the command. env and timeout use it for their own failures too.
const exitFailed = 125

// version and commit are set by the Makefile.
var version, commit = "dev", ""

const help = `pim-record records an SSH session or a sudo run and sends the recording to the pim-ssh agent.

Usage:
  pim-record login|sudo [--required] [--socket PATH]
  pim-record --help | --version

Flags:
  --required      refuse or end the session if it cannot be recorded
  --socket PATH   the agent's socket (default: ` + protocol.Socket + `)

sshd and sudo start pim-record for roles that set record, so you do not run it yourself.

Examples:
  # See why sessions on this host are not recorded
  pim-hostd doctor

For the manual, run "man pim-record".
`

func main() {
	about.Program{Name: "pim-record", Version: version, Commit: commit, Help: help}.ExitIfAsked(os.Args[1:])
	mode, options, ok := parse(os.Args[1:])
	if !ok {
		fmt.Fprintln(os.Stderr, "usage: pim-record login|sudo [--required] [--socket PATH]; sshd and sudo start it; see pim-record(8)")
		os.Exit(2)
	}
	status, err := run(mode, options)
	if err != nil {
		fmt.Fprintln(os.Stderr, "pim-ssh:", err)
		os.Exit(exitFailed)
	}
	if status.Signaled() {
		dieBy(status.Signal())
	}
	os.Exit(status.ExitStatus())
}

func parse(args []string) (mode string, o recorder.Options, ok bool) {
	if len(args) == 0 || args[0] != "login" && args[0] != "sudo" {
		return "", o, false
	}
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.BoolVar(&o.Required, "required", false, "")
	flags.StringVar(&o.Socket, "socket", protocol.Socket, "")
	ok = flags.Parse(args[1:]) == nil && flags.NArg() == 0
	return args[0], o, ok
}

func run(mode string, o recorder.Options) (syscall.WaitStatus, error) {
	// A login's recorder has the account of the command that it records.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("cannot disable ptrace: %w", err)
	}
	// Each stream waits in a system call. With fewer processors than streams, an echo would wait for Go's scheduler.
	runtime.GOMAXPROCS(8)
	if mode == "sudo" {
		return 0, recorder.Sudo(o)
	}
	return recorder.Login(o)
}

// dieBy ends this process as the command ended, so that sshd reports the signal. Go has no way to give every signal its
// default action back, which is a sigaction of zeros on each architecture.
func dieBy(signal syscall.Signal) {
	var action [4]uint64
	const maskSize = 8
	runtime.LockOSThread()
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(signal), uintptr(unsafe.Pointer(&action)), 0, maskSize, 0, 0)
	_ = unix.Tgkill(os.Getpid(), unix.Gettid(), signal)
	os.Exit(128 + int(signal))
}
