package enforce

import (
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
)

// writeNeedrestart writes the needrestart drop-in, even if needrestart is not installed yet.
func writeNeedrestart() error {
	return WriteFile(configfiles.NeedrestartDropIn, configfiles.Needrestart, 0o644)
}

func removeNeedrestart() error {
	err := atomicfile.RemoveNoSync(configfiles.NeedrestartDropIn)
	if dir := filepath.Dir(configfiles.NeedrestartDropIn); os.Remove(dir) == nil { // fails if needrestart has files of its own there
		os.Remove(filepath.Dir(dir))
	}
	return err
}
