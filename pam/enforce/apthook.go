package enforce

import (
	"path/filepath"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/pam/enforce/configfiles"
)

func writeAptHook() error {
	if !filecheck.Exists(filepath.Dir(configfiles.AptHookFile)) {
		return nil // this system has no apt
	}
	return WriteFile(configfiles.AptHookFile, configfiles.AptHook, 0o644)
}
