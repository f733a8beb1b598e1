package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"pim-ssh/cmd/internal/program"
)

// stdout is where commands print their results. A failed write makes the program exit with an error.
var stdout = &program.Output{To: os.Stdout}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := commandsOn(runtime.GOOS).Main(ctx, os.Args[1:], stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// printError prints each line of an error after the program's name, and a hint if permission was denied.
func printError(err error) {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		fmt.Fprintln(os.Stderr, "pim-brokerd:", line)
	}
	if !errors.Is(err, fs.ErrPermission) {
		return
	}
	if os.Geteuid() != 0 {
		fmt.Fprintln(os.Stderr, "  try: run the same command as root (sudo)")
	} else if errors.As(err, new(*fs.PathError)) { // even root can be denied, because the systemd unit drops all capabilities
		fmt.Fprintln(os.Stderr, "  try: make root the owner of the broker's files, for example: chown -R root:", brokerDir)
	}
}
