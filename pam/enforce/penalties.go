package enforce

import (
	"bytes"
	"slices"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// penalties returns the text of the PerSourcePenalties drop-in, or "" if sshd lacks that feature or the administrator
// has configured it.
func (h Host) penalties() string {
	// If the sshd-session program is missing, OpenSSH is older than 9.8 and has no PerSourcePenalties.
	program, err := system.ReadRegular(h.Platform.SSH.SessionProgram)
	config, _ := sshd.ReadConfig(configfiles.SSHDConfig) // doctor reports an unreadable configuration
	hasOwn := slices.ContainsFunc(config, func(d sshd.Directive) bool {
		return strings.HasPrefix(d.Keyword, "persourcepenalt") && d.File != configfiles.PenaltiesDropIn
	})
	switch {
	case err != nil, hasOwn:
		return ""
	case bytes.Contains(program, []byte("invaliduser:")): // new in OpenSSH 10.3; an older sshd refuses to start with this option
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
