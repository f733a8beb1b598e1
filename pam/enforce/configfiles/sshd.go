package configfiles

import (
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

const (
	// SSHDConfig is sshd's default configuration file.
	SSHDConfig = "/etc/ssh/sshd_config"
	// SSHDDropIn is the path of Plan.SSHD.
	SSHDDropIn = "/etc/ssh/sshd_config.d/00-pim-ssh.conf"
	// CAFile is the path of Plan.CAKeys.
	CAFile = "/etc/ssh/pim-ssh-ca.pub"
	// PenaltiesDropIn is the path of Penalties.
	PenaltiesDropIn = "/etc/ssh/sshd_config.d/zz-pim-ssh.conf"
)

// Penalties turns off sshd's penalty for failed logins. Otherwise a few attempts without a grant would lock out
// everybody behind the same address, including custodians. sshd cannot set this per account.
const Penalties = header + "PerSourcePenalties authfail:0s\n"

// Setting is a line of sshd_config.
type Setting struct{ Keyword, Value string }

// publicKeyAlone disables every other way to log in.
var publicKeyAlone = []Setting{
	{"PasswordAuthentication", "no"},
	{"KbdInteractiveAuthentication", "no"},
	{"HostbasedAuthentication", "no"},
	{"GSSAPIAuthentication", "no"},
	{"KerberosAuthentication", "no"},
	{"PermitEmptyPasswords", "no"},
}

// certificateSettings make sshd accept a certificate of our CAs if the agent names its principal.
func (p Plan) certificateSettings(principalsFile string) []Setting {
	return []Setting{
		{"TrustedUserCAKeys", CAFile},
		{"AuthorizedPrincipalsCommand", p.Platform.PrincipalsProgram() + " %u %t %k %K"},
		{"AuthorizedPrincipalsCommandUser", "pim-principals"},
		{"AuthorizedPrincipalsFile", principalsFile},
	}
}

// GrantOnlySettings returns sshd's settings for grant-only accounts. They accept only our CA's certificates and exempt
// keys, which the agent then checks.
//
// A feature that some role here permits is not forbidden. It is left to the host's own setting and to the certificate,
// and the agent refuses a certificate that permits more than its role.
func (p Plan) GrantOnlySettings() []Setting {
	all := slices.Concat(p.certificateSettings("none"), []Setting{
		{"AuthorizedKeysFile", p.authorizedKeysFile()},
		{"AuthorizedKeysCommand", "none"},
		{"AuthenticationMethods", "publickey"},
		{"PubkeyAuthentication", "yes"},
		{"MaxAuthTries", "20"}, // ssh offers every certificate in the ssh-agent, one for each grant
	}, publicKeyAlone, []Setting{
		{"PermitRootLogin", "prohibit-password"},
		{"AllowTcpForwarding", "no"},
		{"AllowStreamLocalForwarding", "no"},
		{"AllowAgentForwarding", "no"},
		{"X11Forwarding", "no"},
		{"PermitTunnel", "no"},
		{"PermitUserRC", "no"},
	})
	return slices.DeleteFunc(all, p.leavesToHost)
}

// leavesToHost reports whether we omit a setting so that the host's own value applies. We loosen PermitRootLogin only
// if a role logs in as root.
func (p Plan) leavesToHost(s Setting) bool {
	switch s.Keyword {
	case "PermitRootLogin":
		return !slices.Contains(p.Logins, "root")
	case "MaxAuthTries":
		return p.OwnMaxAuthTries
	}
	permission := forbiddenBy[s.Keyword]
	return slices.Contains(p.Permit, permission) || (permission == policy.PortForwarding && p.exemptsAnyCommand())
}

// GlobalSettings returns our sshd settings for all accounts. It raises LogLevel, because at INFO sshd does not log the
// owner and the CA of a certificate that it refuses.
func (p Plan) GlobalSettings() []Setting {
	if p.OwnLogLevel || !p.hasMatchBlocks() {
		return nil
	}
	return []Setting{{"LogLevel", "VERBOSE"}}
}

// forbiddenBy maps a keyword of GrantOnlySettings to the permission that it forbids.
var forbiddenBy = map[string]policy.Permission{
	"AllowTcpForwarding":         policy.PortForwarding,
	"AllowStreamLocalForwarding": policy.PortForwarding,
	"AllowAgentForwarding":       policy.AgentForwarding,
}

// SSHD returns the sshd drop-in. It trusts our CA only inside Match blocks, because elsewhere sshd would accept a
// certificate that names an account without asking the agent. Other accounts are affected only by GlobalSettings.
func (p Plan) SSHD() string {
	var b strings.Builder
	b.WriteString(header)
	if !p.hasMatchBlocks() {
		return b.String()
	}
	for _, s := range p.GlobalSettings() {
		b.WriteString(s.Keyword + " " + s.Value + "\n")
	}
	if len(p.GrantOnly) > 0 {
		b.WriteString(matchUser(joinAccounts(p.GrantOnly), p.GrantOnlySettings()))
	}
	return b.String() + p.custodiansBlock() + p.ownAccountsBlocks() + "Match all\n"
}

func (p Plan) hasMatchBlocks() bool { return len(p.AccountSettings()) > 0 || p.Breakglass != nil }

// AccountSettings returns the settings of all our Match blocks except the break-glass block. If a keyword appears
// twice, the first value is the stricter.
func (p Plan) AccountSettings() (all []Setting) {
	if len(p.GrantOnly) > 0 {
		all = p.GrantOnlySettings()
	}
	if p.OpensOwnAccounts() {
		all = append(all, p.CertificateSettings()...)
	}
	return append(all, p.ListedKeySettings()...)
}

func matchUser(patterns string, settings []Setting) string {
	block := "Match User " + patterns + "\n"
	for _, s := range settings {
		block += "    " + s.Keyword + " " + s.Value + "\n"
	}
	return block
}

// CAKeys returns the content of TrustedUserCAKeys. The PAM module reads it too, including the keys that are commented
// out. Former keys are always commented out. So are the current ones while sshd trusts the file for other accounts too,
// because that sshd may not use PAM.
func (p Plan) CAKeys() string {
	var b strings.Builder
	trusted := p.CAs
	if p.CAFileShared {
		trusted = nil
		b.WriteString("# All keys are disabled while another line of sshd's configuration trusts this file: pim-hostd doctor\n")
	}

	for _, k := range trusted {
		b.WriteString(string(k) + "\n")
	}
	for _, k := range p.AllCAs {
		if !slices.Contains(trusted, k) {
			b.WriteString("#" + string(k) + " refused by pam_pim.so\n")
		}
	}
	return b.String()
}

func joinAccounts(accounts []statement.Account) string {
	list := text.Join(accounts, ",")
	if strings.Contains(list, "'") { // newer versions of sshd read an apostrophe as a quote
		return `"` + list + `"`
	}
	return list
}
