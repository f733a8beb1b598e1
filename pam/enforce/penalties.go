package enforce

import (
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// needsPenalties reports whether sshd has penalties, and the host has no setting of its own for them.
func (h Host) needsPenalties() bool {
	_, err := os.Stat(h.Platform.SSH.SessionProgram)     // it came with the penalties, in OpenSSH 9.8
	config, _ := sshd.ReadConfig(configfiles.SSHDConfig) // doctor reports one that cannot be read
	return err == nil && !slices.ContainsFunc(config, func(d sshd.Directive) bool {
		return strings.HasPrefix(d.Keyword, "persourcepenalt") && d.File != configfiles.PenaltiesDropIn
	})
}

func (h Host) writePenalties() error {
	if !h.needsPenalties() {
		return atomicfile.RemoveNoSync(configfiles.PenaltiesDropIn)
	}
	return WriteFile(configfiles.PenaltiesDropIn, configfiles.Penalties, dropInMode())
}
