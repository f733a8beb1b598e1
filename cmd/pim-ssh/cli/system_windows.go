package cli

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"

	"golang.org/x/sys/windows"
)

// isPrivate always returns true on Windows, where a mode says nothing about access. keys.Protect sets the access list
// instead, and ssh checks it.
func isPrivate(fs.FileInfo, int) bool { return true }

// replaceProcess runs the program and then exits with its exit code, because Windows has no exec.
func replaceProcess(path string, argv []string) error {
	signal.Reset(os.Interrupt)
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // only the child should react to Ctrl-C
	cmd := exec.Cmd{Path: path, Args: argv, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	err := cmd.Run()
	if cmd.ProcessState != nil {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	return err
}

// restoreOwner does nothing, because a new file inherits the access list of its directory.
func restoreOwner(string, fs.FileInfo) {}

// tryLock locks path without blocking, by opening path+".lock" for exclusive use. Windows deletes the lock file when it
// is closed, or when the process ends.
func tryLock(path string) (lock *os.File, isBusy bool) {
	lock, err := os.OpenFile(path+".lock", os.O_RDWR|os.O_CREATE|windows.O_FILE_FLAG_DELETE_ON_CLOSE, 0o600)
	return lock, errors.Is(err, windows.ERROR_SHARING_VIOLATION)
}

// ownerOf returns 0, because Windows has no UIDs.
func ownerOf(string) int { return 0 }

// inheritOwner does nothing, because Windows has no root.
func inheritOwner(string, string) {}
