package sshd

import (
	"context"
	"os"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/units"
)

// HasNoNewPrivs reports whether the default sshd runs with the kernel's no_new_privs flag, or will get it at its next
// start. Every login inherits the flag, which turns off setuid.
func HasNoNewPrivs(ctx context.Context, ssh configfiles.SSH) bool {
	// Errors in reading /proc and in asking systemd have findings of their own.
	running, _, _ := runningServers()
	service, _ := units.ServiceProperties(ctx, ssh.Service)
	return service["NoNewPrivileges"] == true || slices.ContainsFunc(running, func(s runningServer) bool {
		status, _ := os.ReadFile(s.dir + "/status") // the process may have exited
		return Server{Args: configOptions(s.words)}.ConfigFile() == configfiles.SSHDConfig &&
			strings.Contains(string(status), "\nNoNewPrivs:\t1")
	})
}
