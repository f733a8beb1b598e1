package tokencommand

import (
	"context"
	"os/exec"
	"syscall"
)

// shell returns a cmd.exe command. It builds the command line itself, because cmd.exe does not understand Go's quoting.
func shell(ctx context.Context, command string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /D /S /C "` + command + `"`}
	return cmd
}
