package plan

import "strings"

const (
	// SudoersFile is the first file that sudo reads.
	SudoersFile = "/etc/sudoers"
	// SudoersDropIn is the path of Plan.Sudoers.
	SudoersDropIn = "/etc/sudoers.d/zz-pim-ssh"
	// GrantRulesDir has a sudoers file of the agent for each open grant.
	GrantRulesDir = "/run/pim-ssh/sudoers.d"
)

// Sudoers returns the sudo drop-in. It first denies everything to everybody but uid 0, whatever earlier files allow.
// Then come the exemptions and the files of grants. The last matching rule wins in sudoers. It works without the agent.
func (p Plan) Sudoers() string {
	notRoot := p.Platform.Sudo.NotRoot
	var b strings.Builder
	b.WriteString(header)
	// without an alias, because an earlier file could define one of that name
	b.WriteString("ALL, " + notRoot + " ALL=(ALL:ALL) !ALL\n")
	for _, e := range p.Exempt {
		for _, c := range e.Commands {
			b.WriteString(e.Account.Sudoers() + " ALL=(" + e.As.Sudoers() + ") NOPASSWD: " + c.Sudoers() + "\n")
		}
		for _, c := range e.Patterns {
			b.WriteString(e.Account.Sudoers() + " ALL=(" + e.As.Sudoers() + ") NOPASSWD: " + c.Sudoers() + "\n")
		}
	}
	b.WriteString("@includedir " + GrantRulesDir + "\n")
	b.WriteString("Defaults:ALL," + notRoot + " passwd_tries=1, passprompt=\"" + noGrantPrompt + "\", authfail_message=\"" +
		noGrantFailure + "\"\n")
	b.WriteString("Defaults:ALL," + notRoot + " verifypw=any\n") // else sudo -v asks for a password
	// Without a password to ask for, sudo calls PAM also where no rule matches. So the agent can tell somebody in a
	// role's account from where the role's sudo works.
	for _, account := range p.GrantOnly {
		if account != "root" {
			b.WriteString("Defaults:" + account.Sudoers() + " !authenticate\n")
		}
	}
	for _, scope := range []string{"Defaults", "Defaults!ALL"} { // settings for commands override settings for all
		b.WriteString(scope + " pam_acct_mgmt, pam_session, pam_setcred, !intercept\n")
		b.WriteString(scope + " pam_service=sudo, pam_login_service=sudo-i, pam_askpass_service=sudo\n")
	}
	return b.String() + p.custodiansRule()
}

// Texts of sudo if no rule matches. sudo then asks for a password before it refuses, and never calls PAM. Grants' rules
// need no password, so on an enforcing host whoever is asked has no grant, and no password helps. `sudo -n` does not
// ask, and a prompt set with -p stays.
const (
	noGrantPrompt  = "pim-ssh: no grant lets you do this. To ask for one: pim-ssh sudo COMMAND (no password helps: press Enter) "
	noGrantFailure = "no grant; to ask for one: pim-ssh sudo COMMAND"
)
