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

// stdout is where commands print their results. A failed write makes the program exit with an error.
var stdout = &program.Output{To: os.Stdout}

// isBrief is set by join. The reports of observe and enforce then leave out what needs no decision.
var isBrief bool

func main() {
	args := os.Args[1:]
	if !slices.Equal(args, []string{"run"}) { // the agent's unit sets its own umask
		syscall.Umask(0o022) // with a umask of 027, helpers and sessions could not enter our directories
	}
	os.Exit(commandLine().Main(context.Background(), withLiteralFailures(args), stdout, os.Stderr))
}

// printError prints an error and, if known, the next thing to type.
func printError(err error) {
	if errors.Is(err, errFindings) {
		return
	}
	fmt.Fprintln(os.Stderr, "pim-hostd:", err)
	if refusal, ok := errors.AsType[*enforce.Error](err); ok {
		fmt.Fprintln(os.Stderr, "  try:", refusal.Next)
		printAccept(os.Stderr, refusal.Finding)
	} else if refused, is := errors.AsType[*broker.Error](err); is && refused.Hint != "" {
		fmt.Fprintln(os.Stderr, "  try:", refused.Hint)
	} else if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		fmt.Fprintln(os.Stderr, "  try: run it as root")
	}
}
