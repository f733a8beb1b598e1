package enforce

import (
	"context"
	"os"
	"slices"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/units"
)

// reloadPending exists from before our files for sshd are written until sshd has them. So the next run makes up for a
// reload that failed or was never reached.
const reloadPending = "/run/pim-ssh/sshd-reload-pending"

// prepareReload is called before our files for sshd are written. The function that it returns reloads sshd if they
// have changed, or always. sshd refuses connections while it reloads, so the repair of another file leaves it alone.
func (h Host) prepareReload(ctx context.Context, always bool) (reload func() error) {
	before := ourSSHDFiles()
	marker, err := os.OpenFile(reloadPending, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil || marker.Close() != nil {
		always = true
	}
	return func() error {
		if always || !slices.Equal(before, ourSSHDFiles()) {
			if err := h.reloadSSH(ctx); err != nil {
				return err
			}
		}
		return atomicfile.RemoveNoSync(reloadPending)
	}
}

// ourSSHDFiles returns the content of our files for sshd. The CA file counts although sshd reads it at each login: its
// keys return when a line that trusted them for other accounts is gone, and sshd may still have that line.
func ourSSHDFiles() (contents []string) {
	for _, file := range []string{configfiles.SSHDDropIn, configfiles.PenaltiesDropIn, configfiles.CAFile} {
		text, _ := os.ReadFile(file) // a missing file counts as empty
		contents = append(contents, string(text))
	}
	return contents
}

func (h Host) reloadSSH(ctx context.Context) error {
	if !units.SystemdRuns() {
		return nil // so it has started no sshd
	}
	ssh := h.Platform.SSH
	verb := "try-reload-or-restart"
	if _, err := h.run(ctx, "systemctl", "is-active", ssh.Socket); err == nil {
		// On Debian 13 an sshd that the socket started dies at SIGHUP. A restart ends no session.
		if err := h.checkSSHD(ctx); err != nil {
			return err
		}
		_, _ = h.run(ctx, "systemctl", "reset-failed", ssh.Service) // resets the limit of starts too
		verb = "try-restart"
	}
	if _, err := h.run(ctx, "systemctl", verb, ssh.Service); err != nil {
		return withHint(err.Error(), "systemctl status "+ssh.ShortName())
	}
	return nil
}
