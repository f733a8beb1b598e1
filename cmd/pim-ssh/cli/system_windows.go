package cli

import (
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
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

// ownerOf returns 0, because Windows has no UIDs.
func ownerOf(string) int { return 0 }

// inheritOwner does nothing, because Windows has no root.
func inheritOwner(string, string) {}
