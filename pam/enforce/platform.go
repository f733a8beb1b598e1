package enforce

import (
	"os"
	"slices"

	"pim-ssh/pam/enforce/configfiles"
)

// DetectPlatform returns this machine's platform. It goes by the system's tools, which outlast any mistake in /etc.
func DetectPlatform() configfiles.Platform {
	debian := configfiles.Debian()
	rhel := configfiles.RHEL()
	if !isMissing("/usr/sbin/"+debian.PAM.Tool) || isMissing("/usr/bin/"+rhel.Packages.Verify[0]) {
		return debian
	}
	rhel.PAM.StateDirs = slices.DeleteFunc(rhel.PAM.StateDirs, isMissing) // without authselect
	return rhel
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return err != nil
}
