package doctor

import (
	"context"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// fileKeywords lists the sshd settings that name a file that the checks read. Each entry says what cannot be checked
// without that file.
var fileKeywords = map[string]struct{ name, unknown string }{
	"trustedusercakeys": {"TrustedUserCAKeys", "which certificate authorities sshd trusts; the pim-ssh CA must not be among them"},
	"revokedkeys":       {"RevokedKeys", "which keys sshd refuses"},
}

// checkSpecialFiles warns of named pipes, sockets and devices in sshd's settings, because no check reads them. They do
// not stop enforce: Google's OS Login, for example, supplies its CA keys through a pipe.
func checkSpecialFiles(ctx context.Context, p HostState) (found []Finding) {
	for _, s := range p.servers(ctx).Servers {
		config, _ := sshd.ReadConfig(s.ConfigFile()) // sshdcheck reports the error
		for _, d := range append(s.Options(), config...) {
			setting, namesFile := fileKeywords[d.Keyword]
			if !namesFile || !system.IsSpecial(d.Value) {
				continue
			}
			f := finding.New(finding.SSHDSpecialFile, d.Value,
				"sshd's "+setting.name+" "+d.Value+" is not a regular file, so pim-hostd cannot check "+setting.unknown,
				"use a regular file; or, if this is intended, add to accept in host.yaml: "+string(finding.SSHDSpecialFile)+" "+d.Value)
			if !slices.Contains(p.Accept, f.Name()) {
				found = lists.AppendNew(found, f)
			}
		}
	}
	return found
}
