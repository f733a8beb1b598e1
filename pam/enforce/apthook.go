package enforce

import (
	"os"
	"path/filepath"

	"pim-ssh/pam/enforce/configfiles"
)

func writeAptHook() error {
	if _, err := os.Stat(filepath.Dir(configfiles.AptHookFile)); err != nil {
		return nil // this system has no apt
	}
	return WriteFile(configfiles.AptHookFile, configfiles.AptHook, 0o644)
}
