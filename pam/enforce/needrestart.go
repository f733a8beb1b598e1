package enforce

import (
	"os"
	"path/filepath"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
)

// writeNeedrestart writes the drop-in also where needrestart is not installed yet.
func writeNeedrestart() error {
	return WriteFile(configfiles.NeedrestartDropIn, configfiles.Needrestart, 0o644)
}

func removeNeedrestart() error {
	err := atomicfile.RemoveNoSync(configfiles.NeedrestartDropIn)
	if dir := filepath.Dir(configfiles.NeedrestartDropIn); os.Remove(dir) == nil { // only needrestart's own are not empty
		os.Remove(filepath.Dir(dir))
	}
	return err
}
