package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"pim-ssh/broker"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/enforce"
)

// stdout takes all results. The program fails if one was not written.
var stdout = &program.Output{To: os.Stdout}

func main() {
	args := os.Args[1:]
	if !slices.Equal(args, []string{"run"}) { // its unit sets one
		syscall.Umask(0o022) // under root's 027, helpers and sessions could not enter the directories that we make
	}
	os.Exit(commandLine().Main(context.Background(), withLiteralFailures(args), stdout, os.Stderr))
}

// printError prints an error and, if known, the next thing to type.
func printError(err error) {
	if errors.Is(err, errFindings) {
		return
	}
	fmt.Fprintln(os.Stderr, "pim-hostd:", err)
	var refusal *enforce.Error
	if errors.As(err, &refusal) {
		fmt.Fprintln(os.Stderr, "  try:", refusal.Next)
		printAccept(os.Stderr, refusal.Finding)
	} else if refused, is := errors.AsType[*broker.Error](err); is && refused.Hint != "" {
		fmt.Fprintln(os.Stderr, "  try:", refused.Hint)
	} else if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		fmt.Fprintln(os.Stderr, "  try: run it as root")
	}
}
