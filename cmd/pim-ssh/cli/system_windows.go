package cli

import (
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
)

// isPrivate trusts the access list that a directory inherits from the person's profile: WindowsEnvironment allows no
// other place. ssh itself refuses a key that others can read.
func isPrivate(fs.FileInfo, int) bool { return true }

// replaceProcess runs the program and exits as it does, because Windows has no exec.
func replaceProcess(path string, argv []string) error {
	signal.Reset(os.Interrupt)
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // Ctrl-C is for the other program alone
	cmd := exec.Cmd{Path: path, Args: argv, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	err := cmd.Run()
	if cmd.ProcessState != nil {
		os.Exit(cmd.ProcessState.ExitCode())
	}
	return err
}
