package system

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"syscall"
	"time"
)

// toolTimeout is how long one of the machine's tools may take.
const toolTimeout = 2 * time.Second

// RunTool runs one of the machine's tools on some input and returns its standard output. What the tool prints to
// standard error becomes part of the error.
func RunTool(ctx context.Context, stdin []byte, tool string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, tool, args...)
	command.Env = []string{"LC_ALL=C", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	// on SIGTERM, seek.sh thaws the processes that it froze
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	// ends the wait for a child of the tool that still holds our pipe
	command.WaitDelay = time.Second
	command.Stdin = bytes.NewReader(stdin)
	var errs bytes.Buffer
	command.Stderr = &errs
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", tool, err, bytes.TrimSpace(errs.Bytes()))
	}
	return out, nil
}
