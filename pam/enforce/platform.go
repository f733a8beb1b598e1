package enforce

import (
	"slices"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/pam/enforce/configfiles"
)

// DetectPlatform returns this machine's platform. It looks at which system tools are installed, so a mistake in /etc
// cannot mislead it.
func DetectPlatform() configfiles.Platform {
	debian := configfiles.Debian()
	rhel := configfiles.RHEL()
	if !isMissing("/usr/sbin/"+debian.PAM.Tool) || isMissing("/usr/bin/"+rhel.Packages.Verify[0]) {
		return debian
	}
	rhel.PAM.StateDirs = slices.DeleteFunc(rhel.PAM.StateDirs, isMissing) // authselect may not be installed
	return rhel
}

func isMissing(path string) bool {
	return !filecheck.Exists(path)
}
