//go:build root

package sshd

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/system"
)

// restartingSSHD runs the real sshd. The first time, it removes /run/sshd beforehand, as `systemctl restart ssh` does.
const restartingSSHD = `#!/bin/sh
if mkdir /run/restarted 2>/dev/null; then rmdir /run/sshd; fi
exec /run/real-sshd "$@"
`

func TestSettingsAreReadWhileSSHDRestarts(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	if err := unix.Mount("run", "/run", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	s := Server{SSH: configfiles.Debian().SSH, Args: []string{"-f", "/dev/null", "-h", "/run/key"}}
	_, err := system.Run(t.Context(), nil, "ssh-keygen", "-q", "-N", "", "-t", "ed25519", "-f", "/run/key")
	if err := errors.Join(err, os.WriteFile("/run/real-sshd", nil, 0o755), os.WriteFile("/run/wrapper", []byte(restartingSSHD), 0o755),
		unix.Mount(s.SSH.Program, "/run/real-sshd", "", unix.MS_BIND, ""),
		unix.Mount("/run/wrapper", s.SSH.Program, "", unix.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}

	if got, err := s.Settings(t.Context(), "root", Local()); err != nil || got.Get("Port") != "22" {
		t.Errorf("the port is %q: %v", got.Get("Port"), err)
	}
	if _, err := os.Stat("/run/restarted"); err != nil {
		t.Errorf("the directory was never removed: %v", err)
	}
}
