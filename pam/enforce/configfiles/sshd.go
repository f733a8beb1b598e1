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

// Penalties keeps sshd from refusing everybody behind an address, custodians too, after a few logins without a grant
// from there. sshd has no such setting for single accounts.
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

// GrantOnlySettings returns sshd's settings for grant-only accounts: only certificates of our CA and exempt keys open
// them, and the agent judges these.
// It does not forbid what a role here permits. For that the host's own setting counts, and the
// certificate: the agent refuses one that permits more than its role.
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

// leavesToHost reports whether the host's own setting counts in place of one of ours. Ours loosens PermitRootLogin
// only for a role that logs in as root.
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

// GlobalSettings returns our settings for all accounts. At INFO sshd does not log whose certificate it refused, and by
// which CA.
func (p Plan) GlobalSettings() []Setting {
	if p.OwnLogLevel || !p.hasMatchBlocks() {
		return nil
	}
	return []Setting{{"LogLevel", "VERBOSE"}}
}

// forbiddenBy has the permission that a keyword of GrantOnlySettings forbids.
var forbiddenBy = map[string]policy.Permission{
	"AllowTcpForwarding":         policy.PortForwarding,
	"AllowStreamLocalForwarding": policy.PortForwarding,
	"AllowAgentForwarding":       policy.AgentForwarding,
}

// SSHD returns the sshd drop-in. It trusts our CA only inside Match blocks: outside, a certificate that names an
// account would open it without asking the agent. Settings for other accounts stay, but for GlobalSettings.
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

// AccountSettings returns the settings of all our Match blocks but that of the custodians. Of two with one keyword the
// first is the stricter.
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
	if strings.Contains(list, "'") { // newer versions of sshd read it as a quote
		return `"` + list + `"`
	}
	return list
}
