//go:build unix

package store

import (
	"context"
	"os/exec"
)

// shellCommand leaves the command in our process group, so that it can prompt for an MFA code on /dev/tty.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "/bin/sh", "-c", line)
}
