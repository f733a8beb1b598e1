package enforce

import (
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/atomicfile"
)

const penaltiesDropIn = "/etc/ssh/sshd_config.d/zz-pim-ssh.conf"

// writePenalties keeps sshd from refusing everybody behind an address, custodians too, after a few logins without a
// grant from there. sshd has no such setting for single accounts. A host's own setting stays.
func writePenalties() error {
	_, err := os.Stat("/usr/lib/openssh/sshd-session") // it came with the penalties, in OpenSSH 9.8
	all, _ := directives(sshdConfig)                   // a finding names a configuration that cannot be read
	if err != nil || slices.ContainsFunc(all, func(d directive) bool {
		return strings.HasPrefix(d.keyword, "persourcepenalt") && d.file != penaltiesDropIn
	}) {
		return atomicfile.RemoveNoSync(penaltiesDropIn)
	}
	return WriteFile(penaltiesDropIn, generated+"PerSourcePenalties authfail:0s\n", 0o644)
}
