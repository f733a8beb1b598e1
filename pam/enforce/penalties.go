package enforce

import (
	"bytes"
	"slices"
	"strings"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// penalties returns the drop-in, or "" if sshd has no penalties or the host has its own setting for them.
func (h Host) penalties() string {
	program, err := system.ReadRegular(h.Platform.SSH.SessionProgram) // it came with the penalties, in OpenSSH 9.8
	config, _ := sshd.ReadConfig(configfiles.SSHDConfig)              // doctor reports one that cannot be read
	hasOwn := slices.ContainsFunc(config, func(d sshd.Directive) bool {
		return strings.HasPrefix(d.Keyword, "persourcepenalt") && d.File != configfiles.PenaltiesDropIn
	})
	switch {
	case err != nil, hasOwn:
		return ""
	case bytes.Contains(program, []byte("invaliduser:")): // from 10.3; an older sshd would not start with it
		return strings.Replace(configfiles.Penalties, "authfail", "invaliduser:0s authfail", 1)
	}
	return configfiles.Penalties
}

func (h Host) writePenalties() error {
	text := h.penalties()
	if text == "" {
		return atomicfile.RemoveNoSync(configfiles.PenaltiesDropIn)
	}
	return WriteFile(configfiles.PenaltiesDropIn, text, dropInMode())
}
