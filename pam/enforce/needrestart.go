package enforce

import (
	"os"
	"path/filepath"

	"pim-ssh/broker/atomicfile"
)

const needrestartDropIn = "/etc/needrestart/conf.d/pim-ssh.conf"

// writeNeedrestart keeps needrestart, which apt runs on Ubuntu, from restarting the units of grants and custodians:
// that would kill their sessions. It does so also where needrestart is not installed yet.
func writeNeedrestart() error {
	return WriteFile(needrestartDropIn, generated+`$nrconf{override_rc}{qr(^pim-(g-|breakglass))} = 0;`+"\n", 0o644)
}

func removeNeedrestart() error {
	err := atomicfile.RemoveNoSync(needrestartDropIn)
	if dir := filepath.Dir(needrestartDropIn); os.Remove(dir) == nil { // only needrestart's own are not empty
		os.Remove(filepath.Dir(dir))
	}
	return err
}
