package login

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// detach keeps a Ctrl-C at our console from closing the person's browser.
func detach(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

// unnamedFile fails, because Windows removes no open file.
func unnamedFile() (*os.File, error) { return nil, errors.ErrUnsupported }
