package configfiles

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

// Break-glass lets custodians enter a host while no pim-ssh process answers. sshd itself demands several of their keys,
// sudo has a rule for them, and systemd ends the session. Everything it needs is in files that root owns.

const (
	// CustodianKeysFile holds the custodians' public keys. Plan.CustodianKeys returns its content.
	CustodianKeysFile = "/etc/ssh/pim-ssh-breakglass"
	// BreakglassUnitFile is the systemd unit for break-glass sessions. Plan.BreakglassUnit returns its content.
	BreakglassUnitFile = "/etc/systemd/system/pim-breakglass@.service"
	// BreakglassDir has a file for each break-glass or console session.
	BreakglassDir = "/var/lib/pim-ssh/entries"
	// RecordingsDir is where sudo records the sessions of custodians.
	RecordingsDir = "/var/lib/pim-ssh/recordings"
)

// CustodianSettings returns sshd's settings for the account breakglass. They override settings for everybody, such as
// AllowUsers or ForceCommand, which must not keep custodians out.
func (p Plan) CustodianSettings() []Setting {
	return slices.Concat([]Setting{
		// List publickey once for each required key. sshd never accepts the same key twice.
		{"AuthenticationMethods", strings.TrimSuffix(strings.Repeat("publickey,", p.Breakglass.Needed), ",")},
		{"AuthorizedKeysFile", CustodianKeysFile},
		{"AuthorizedPrincipalsFile", "none"},
		{"AuthorizedPrincipalsCommand", "none"}, // OpenSSH 8.7 to 9.3 ignore this keyword if it comes after AuthorizedKeysCommand.
		{"AuthorizedKeysCommand", "none"},
		{"TrustedUserCAKeys", "none"},
		// An unreadable revocation list would refuse every key. "none" cannot be used, because inside a Match block
		// sshd reads it as a file name.
		{"RevokedKeys", "/dev/null"},
		{"PubkeyAuthentication", "yes"},
		{"PubkeyAuthOptions", "none"},
		// Every sshd accepts this older keyword, whereas PubkeyAcceptedAlgorithms needs OpenSSH 8.5.
		{"PubkeyAcceptedKeyTypes", p.custodianAlgorithms()},
		{"MaxAuthTries", "20"}, // ssh offers every key in the ssh-agent
	}, publicKeyAlone, []Setting{
		{"AllowUsers", string(policy.BreakglassAccount)},
		{"AllowGroups", "*"},
		// A global DenyUsers list might match the breakglass account, so replace it with a list that does not. Any
		// other name would do instead of "root", because this Match block applies only to the breakglass account.
		{"DenyUsers", "root"},
		{"DenyGroups", "root"},
		{"ForceCommand", "none"},
		{"ChrootDirectory", "none"},
		{"PermitTTY", "yes"},
		{"MaxSessions", "10"},
		{"PermitUserRC", "no"},
	})
}

// custodianAlgorithms returns the key algorithms that sshd should accept for break-glass logins. It includes Ed25519
// only if a custodian has such a key, so that we do not needlessly enable it on a host that forbids it.
func (p Plan) custodianAlgorithms() string {
	const others = "ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,ecdsa-sha2-nistp521,sk-ecdsa-sha2-nistp256@openssh.com," +
		"rsa-sha2-512,rsa-sha2-256"
	for _, key := range p.Breakglass.Custodians {
		if key.IsEd25519() {
			return "ssh-ed25519,sk-ssh-ed25519@openssh.com," + others
		}
	}
	return others
}

// custodiansBlock returns the Match block of the sshd drop-in for break-glass.
func (p Plan) custodiansBlock() string {
	if p.Breakglass == nil {
		return ""
	}
	return matchUser(string(policy.BreakglassAccount), p.CustodianSettings())
}

// CustodianKeys returns the content of CustodianKeysFile: the custodians' keys in authorized_keys format, and a comment
// that says how many of them a login needs. sshd and enter.sh read that file.
func (p Plan) CustodianKeys() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s# needed: %d\n", header, p.Breakglass.Needed)
	for _, name := range lists.SortedKeys(p.Breakglass.Custodians) {
		fmt.Fprintf(&b, "restrict,pty %s %s\n", p.Breakglass.Custodians[name], name)
	}
	return b.String()
}

// BreakglassUnit returns the systemd unit that holds a break-glass session. systemd ends it on time even if none of our
// processes run. It depends on no other unit, so that it starts on a machine that has not finished booting. It refuses
// manual stops, because needrestart would otherwise stop it when custodians upgrade packages.
func (p Plan) BreakglassUnit() string {
	longest := fmt.Sprint(int64(p.Breakglass.Longest))
	return header + `[Unit]
Description=Break-glass session %i
Documentation=man:pim-hostd(8)
DefaultDependencies=no
IgnoreOnIsolate=yes
RefuseManualStop=yes
CollectMode=inactive-or-failed

[Service]
ExecStart=` + p.Platform.EnterProgram() + ` hold %i ` + longest + `
ExecStopPost=` + p.Platform.EnterProgram() + ` left %i
Slice=system.slice
Delegate=yes
SendSIGHUP=yes
TimeoutStopSec=2s
OOMPolicy=continue
RuntimeMaxSec=` + longest + "s\n"
}
