package store

import (
	"context"
	"os/exec"
	"syscall"
)

// shellCommand bypasses Go's quoting of arguments, which would break a quoted path such as "C:\Program Files\...".
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /D /S /C "` + line + `"`}
	return cmd
}
