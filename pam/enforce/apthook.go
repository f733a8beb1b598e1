package enforce

import (
	"os"
	"path/filepath"
)

// aptHook makes apt refuse a downgrade to a release that cannot read this host's policy.
const aptHook = "/etc/apt/apt.conf.d/50pim-ssh"

func writeAptHook() error {
	if _, err := os.Stat(filepath.Dir(aptHook)); err != nil {
		return nil // this system has no apt
	}
	return WriteFile(aptHook, `# Written by pim-hostd enforce.
DPkg::Pre-Install-Pkgs { "if [ -x /usr/share/pim-ssh/check-downgrade ]; then /usr/share/pim-ssh/check-downgrade --apt; fi"; };
`, 0o644)
}
