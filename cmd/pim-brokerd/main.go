package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"syscall"

	"pim-ssh/cmd/internal/program"
)

// stdout takes all results. The program fails if one was not written.
var stdout = &program.Output{To: os.Stdout}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := commandLine().Main(ctx, os.Args[1:], stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// printError prints an error and, where only root may do this, what to try.
func printError(err error) {
	fmt.Fprintln(os.Stderr, "pim-brokerd:", err)
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		fmt.Fprintln(os.Stderr, "  try: run the same command as root (sudo)")
	}
}
