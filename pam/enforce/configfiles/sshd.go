package configfiles

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const (
	// SSHDConfig is sshd's default configuration file.
	SSHDConfig = "/etc/ssh/sshd_config"
	// SSHDDropIn is our sshd configuration file. Plan.SSHD returns its content.
	SSHDDropIn = "/etc/ssh/sshd_config.d/00-pim-ssh.conf"
	// CAFile holds the brokers' public CA keys. Plan.CAKeys returns its content.
	CAFile = "/etc/ssh/pim-ssh-ca.pub"
	// PenaltiesDropIn is the file in which we turn off sshd's penalty for failed logins. The Penalties constant is its
	// content.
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

// certificateSettings returns the settings that make sshd trust our CAs, and ask the agent about each certificate
// through AuthorizedPrincipalsCommand.
func (p Plan) certificateSettings(principalsFile string) []Setting {
	return []Setting{
		{"TrustedUserCAKeys", CAFile},
		{"AuthorizedPrincipalsCommand", p.Platform.PrincipalsProgram() + " %u %t %k %K"},
		{"AuthorizedPrincipalsCommandUser", "pim-principals"},
		{"AuthorizedPrincipalsFile", principalsFile},
	}
}

// GrantOnlySettings returns sshd's settings for the accounts that require a grant. Those accounts accept only
// certificates from our CA and keys that host.yaml exempts, and the agent then checks both.
//
// The settings turn off SSH features such as port forwarding, unless some role on this host permits the feature. In
// that case the host's own setting and each certificate's permissions decide. The agent refuses a certificate that
// permits more than its role does.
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

// leavesToHost reports whether to omit one of our sshd settings, so that the host's existing value stays in effect. For
// example, our PermitRootLogin could loosen the host's value, so we omit it unless a role needs root logins.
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

// SSHD returns the content of our sshd configuration file.
//
// It trusts our CA only inside Match blocks that also make sshd ask the agent. If the CA were trusted globally, sshd
// would accept any of its certificates that names the account, without asking. Accounts that match none of the blocks
// are affected only by GlobalSettings.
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

// AccountSettings returns the settings of all our Match blocks except the break-glass block. Several blocks may set the
// same keyword; the strictest value then comes first in the list.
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

// CAKeys returns the content of CAFile, which sshd reads as TrustedUserCAKeys. Former CA keys are included as comments,
// so that the PAM module can still recognise and refuse their certificates.
//
// An administrator may have configured sshd to trust this file for other accounts too. If that sshd does not use PAM,
// nothing would check that a certificate has a grant. So as long as such a setting exists, the current keys are
// commented out as well.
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
