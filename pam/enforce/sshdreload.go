package enforce

import (
	"context"
	"os"
	"slices"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/units"
)

// reloadPending is a marker file that is created before we write our sshd files and removed once sshd has loaded them.
// If a reload fails or is never reached, the marker makes the next run reload.
const reloadPending = "/run/pim-ssh/sshd-reload-pending"

// prepareReload must be called before our sshd files are written. The returned function reloads sshd if they have
// changed, or if always is set. sshd refuses connections while it reloads, so repairing an unrelated file must not
// reload it.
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

// ourSSHDFiles returns the contents of those of our files that require an sshd reload when they change.
//
// The CA file is among them, although sshd reads it again at each login. The reason is that we disable its keys while
// an administrator's line in sshd_config trusts the file for other accounts. When that line is removed, we enable the
// keys again. sshd must then be reloaded, or it would still obey the removed line and accept our certificates for those
// accounts.
func ourSSHDFiles() (contents []string) {
	for _, file := range []string{configfiles.SSHDDropIn, configfiles.PenaltiesDropIn, configfiles.CAFile} {
		text, _ := os.ReadFile(file) // a missing file counts as empty
		contents = append(contents, string(text))
	}
	return contents
}

func (h Host) reloadSSH(ctx context.Context) error {
	if !units.SystemdRuns() {
		return nil // without systemd, there is no sshd service to reload
	}

	ssh := h.Platform.SSH
	verb := "try-reload-or-restart"
	if _, err := h.run(ctx, "systemctl", "is-active", ssh.Socket); err == nil {
		// On Debian 13, a socket-activated sshd dies on SIGHUP, so restart it instead. Open sessions survive a restart.
		if err := h.checkSSHD(ctx); err != nil {
			return err
		}
		_, _ = h.run(ctx, "systemctl", "reset-failed", ssh.Service) // also resets systemd's start rate limit
		verb = "try-restart"
	}

	if _, err := h.run(ctx, "systemctl", verb, ssh.Service); err != nil {
		return withHint(err.Error(), "systemctl status "+ssh.ShortName())
	}
	return nil
}
