package system

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// AgentTimeout is how long a tool may take while the agent waits for it to open or end a grant.
const AgentTimeout = 2 * time.Second

// Runner runs the machine's tools, in the C locale and with none of our environment. The zero value is ready.
type Runner struct {
	Stdin   []byte
	Env     []string      // further variables, as NAME=VALUE
	Timeout time.Duration // after this long, send SIGTERM, and SIGKILL a second later; if 0, only ctx limits the run
	Stderr  bool          // the output includes standard error
	Attr    *syscall.SysProcAttr
}

// Run returns a tool's output, even if it fails. The error has the command line and all that the tool printed.
func (r Runner) Run(ctx context.Context, tool string, args ...string) ([]byte, error) {
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	}

	cmd := exec.CommandContext(ctx, tool, args...)
	if r.Timeout > 0 {
		// On timeout, send SIGTERM before SIGKILL, so that the tool can clean up. For example, seek.sh must thaw the
		// processes that it froze.
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = time.Second // also limits the wait for a child that keeps the output pipe open
	}

	var out, errs bytes.Buffer
	cmd.Env = append([]string{"LC_ALL=C", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, r.Env...)
	cmd.Stdin = bytes.NewReader(r.Stdin)
	cmd.Stdout = &out
	cmd.Stderr = &errs
	cmd.SysProcAttr = r.Attr
	if r.Stderr {
		cmd.Stderr = &out
	}

	if err := cmd.Run(); err != nil {
		printed := bytes.TrimSpace(append(errs.Bytes(), out.Bytes()...))
		return out.Bytes(), fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, printed)
	}
	return out.Bytes(), nil
}

// Run is Runner.Run for a tool that needs nothing but its input, which may be nil.
func Run(ctx context.Context, stdin []byte, tool string, args ...string) ([]byte, error) {
	return Runner{Stdin: stdin}.Run(ctx, tool, args...)
}
