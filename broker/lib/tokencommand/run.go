// Package tokencommand gets a workload identity token by running a configured command, instead of linking a cloud
// provider's SDK. It limits the command's run time and output, and does not verify the token. It imports neither HTTP
// nor TLS, because pim-hostd must not link them. Read run.go first.
package tokencommand

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"pim-ssh/broker/lib/text"
)

// AudienceVariable is the environment variable in which the command finds the audience that its token must have.
const AudienceVariable = "PIM_SSH_AUDIENCE"

const (
	timeout = time.Minute // the command is killed after this time, so that it cannot hang its caller
	// maxOutput limits how much of the command's output is read. It is deliberately higher than the limit for tokens. A
	// token that is too large then fails later, during verification, with an error that states its real size.
	maxOutput = 64 << 10
	maxShown  = 500
)

var errTimeout = errors.New("it did not finish within a minute")

// Run runs the command in the system's shell and returns the token, which must be the only word on standard output.
// Errors never quote standard output.
func Run(ctx context.Context, command, audience string) (token string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()

	stdout := &capped{full: cancel}
	stderr := &capped{full: func() {}}
	cmd := shell(ctx, command)
	cmd.Env = append(os.Environ(), AudienceVariable+"="+audience)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	cmd.WaitDelay = time.Second
	err = cmd.Run()

	words := strings.Fields(string(text.Decode(stdout.data)))
	switch {
	case len(stdout.data) > maxOutput:
		return "", fmt.Errorf("the token command printed more than %d bytes", maxOutput)
	case ctx.Err() != nil:
		return "", fmt.Errorf("the token command failed: %w%s", context.Cause(ctx), stderr.quoted())
	case err != nil && !errors.Is(err, exec.ErrWaitDelay): // a daemon started by the command may keep stdout open
		return "", fmt.Errorf("the token command failed: %w%s", err, stderr.quoted())
	case len(words) != 1:
		return "", fmt.Errorf("the token command must print only the token, but it printed %d words%s", len(words),
			stderr.quoted())
	}
	return words[0], nil
}

// capped is a writer that keeps the first maxOutput+1 bytes, and calls c.full once maxOutput is exceeded.
type capped struct {
	data []byte
	full func()
}

func (c *capped) Write(p []byte) (int, error) {
	c.data = append(c.data, p[:min(len(p), maxOutput+1-len(c.data))]...)
	if len(c.data) > maxOutput {
		c.full()
	}
	return len(p), nil
}

func (c *capped) quoted() string {
	if words := strings.Fields(string(c.data)); len(words) > 0 {
		return ": " + text.Printable(text.Shorten(strings.Join(words, " "), maxShown))
	}
	return ""
}
