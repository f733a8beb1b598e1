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
		// Only a listener counts, because our own scan runs sshd -T with the flag. Either may have exited by now.
		title, _ := os.ReadFile(s.dir + "/cmdline")
		status, _ := os.ReadFile(s.dir + "/status")
		return strings.Contains(string(title), " [listener]") &&
			Server{Args: configOptions(s.words)}.ConfigFile() == configfiles.SSHDConfig &&
			strings.Contains(string(status), "\nNoNewPrivs:\t1")
	})
}
