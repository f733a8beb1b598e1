package enforce

import (
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Plan is what one host must enforce. The zero Plan has no grant-only accounts and trusts no CA.
type Plan struct {
	GrantOnly    []statement.Account // accounts that a role logs in as or runs commands as here: sorted, unique
	CAs          []statement.Key     // the brokers' CA keys: sorted, unique
	Exempt       []Exempt            // service accounts of host.yaml, for the commands they name
	Accept       []string            // names of findings, "ID WHERE", that host.yaml accepts
	CAFileShared bool                // sshd trusts our CA file for other accounts too: then it must have no key
	ExemptPeople []statement.Account // people's own accounts in Exempt, which are refused
	People       []statement.Account // accounts of people, who may hold a grant: sorted, unique

	Permit       []policy.Permission // that any role here gives
	Console      policy.ConsoleMode  // whether root's password opens the console
	Breakglass   *policy.Breakglass  // nil: no custodians
	AccountTaken bool                // the account breakglass belongs to somebody else, so there are no custodians here
	// Unattended is set when the agent applies the plan. sshd is then reloaded only if our files for it change.
	Unattended bool
	// StopServices is set when root asks to stop the user services of grant-only accounts.
	StopServices bool

	trial bool // set by Trial: systemd has not loaded what was written
}

// Exempt lets a service account run named commands without a grant. No role may give the account.
type Exempt struct {
	Account  statement.Account
	As       statement.Account
	Commands []policy.Command // exact ones; never ALL
}

// PlanFor returns the plan for a host by its name and its labels, which an operator signed.
func PlanFor(doc *policy.Document, name statement.HostName, labels map[string]string, exempt []Exempt) Plan {
	grantOnly := map[statement.Account]bool{}
	var permit []policy.Permission
	for _, role := range doc.Roles {
		if !role.Hosts.Selects(name, labels) {
			continue
		}
		permit = append(permit, role.Permit...)
		for _, a := range role.GrantOnlyAccounts() {
			grantOnly[a] = true
		}
	}
	personal, people := map[statement.Account]bool{}, map[statement.Account]bool{}
	for _, person := range doc.People {
		people[person.Account] = true
		if slices.ContainsFunc(exempt, func(e Exempt) bool { return e.Account == person.Account }) {
			personal[person.Account] = true
		}
	}
	return Plan{GrantOnly: sorted(grantOnly), CAs: doc.CAKeys(), Exempt: exempt, ExemptPeople: sorted(personal),
		People: sorted(people), Console: doc.Console, Breakglass: doc.Breakglass,
		Permit: slices.Compact(slices.Sorted(slices.Values(permit)))}
}

// withoutRefusedExemptions removes exemptions that would open a way around grants: for a grant-only account, for a
// person's own account, or for every command. A first enforcement refuses them. A host that already enforces continues
// with the others, because a new policy revision may give an account that host.yaml exempts.
func (p Plan) withoutRefusedExemptions() (Plan, []*Problem) {
	var kept []Exempt
	var refused []*Problem
	for _, e := range p.Exempt {
		msg, hint := "", ""
		switch {
		case slices.Contains(p.ExemptPeople, e.Account):
			msg, hint = "is a person's own", "take it out of host.yaml, and give that person a role with the command"
		case slices.Contains(p.GrantOnly, e.Account):
			msg, hint = "is given by a role here", "take it out of host.yaml, or out of the role's accounts"
		case len(e.Commands) == 0 || slices.Contains(e.Commands, policy.All):
			msg, hint = "must list exact commands, never ALL", "name each command with its arguments"
		default:
			kept = append(kept, e)
			continue
		}
		refused = append(refused, finding("exemption_refused", string(e.Account),
			"host.yaml: exempt account "+string(e.Account)+" "+msg, hint))
	}
	p.Exempt = kept
	return p, refused
}

// Sudoers returns the sudo drop-in. It first denies everything to everybody but uid 0, whatever earlier files allow.
// Then come the exemptions and the files of grants. The last matching rule wins in sudoers. It works without the agent.
func (p Plan) Sudoers() string {
	var b strings.Builder
	b.WriteString(generated)
	// without an alias, because an earlier file could define one of that name
	b.WriteString("ALL, !\\#0 ALL=(ALL:ALL) !ALL\n")
	for _, e := range p.Exempt {
		for _, c := range e.Commands {
			b.WriteString(e.Account.Sudoers() + " ALL=(" + e.As.Sudoers() + ") NOPASSWD: " + c.Sudoers() + "\n")
		}
	}
	b.WriteString("@includedir /run/pim-ssh/sudoers.d\n")
	b.WriteString("Defaults:ALL,!\\#0 passwd_tries=1, passprompt=\"" + noGrantPrompt + "\", authfail_message=\"" +
		noGrantFailure + "\"\n")
	b.WriteString("Defaults:ALL,!\\#0 verifypw=any\n") // else sudo -v asks for a password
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

// publicKeyAlone disables every other way to log in.
var publicKeyAlone = [][2]string{
	{"PasswordAuthentication", "no"},
	{"KbdInteractiveAuthentication", "no"},
	{"HostbasedAuthentication", "no"},
	{"GSSAPIAuthentication", "no"},
	{"KerberosAuthentication", "no"},
	{"PermitEmptyPasswords", "no"},
}

// sshdKeywords are the sshd settings for grant-only accounts: only certificates of our CA open them, and the agent
// judges these.
var sshdKeywords = slices.Concat([][2]string{
	{"TrustedUserCAKeys", caFile},
	{"AuthorizedPrincipalsCommand", principals + " %u %t %k %K"},
	{"AuthorizedPrincipalsCommandUser", "pim-principals"},
	{"AuthorizedPrincipalsFile", "none"},
	{"AuthorizedKeysFile", "none"},
	{"AuthorizedKeysCommand", "none"},
	{"AuthenticationMethods", "publickey"},
	{"PubkeyAuthentication", "yes"},
	{"MaxAuthTries", "20"}, // ssh offers every certificate in the ssh-agent, one for each grant
}, publicKeyAlone, [][2]string{
	{"PermitRootLogin", "prohibit-password"},
	{"AllowTcpForwarding", "no"},
	{"AllowStreamLocalForwarding", "no"},
	{"AllowAgentForwarding", "no"},
	{"X11Forwarding", "no"},
	{"PermitTunnel", "no"},
	{"PermitUserRC", "no"},
})

// forbiddenBy has the permission that a keyword of sshdKeywords forbids.
var forbiddenBy = map[string]policy.Permission{
	"AllowTcpForwarding":         policy.PortForwarding,
	"AllowStreamLocalForwarding": policy.PortForwarding,
	"AllowAgentForwarding":       policy.AgentForwarding,
}

// keywords returns sshdKeywords without those that forbid what a role permits here. For that, the host's own setting
// counts, and the certificate: the agent refuses one that permits more than its role.
func (p Plan) keywords() [][2]string {
	return slices.DeleteFunc(slices.Clone(sshdKeywords), func(kv [2]string) bool {
		return slices.Contains(p.Permit, forbiddenBy[kv[0]])
	})
}

// SSHD returns the sshd drop-in. It trusts our CA only inside Match blocks: outside, a certificate that names an
// account would open it without asking the agent. Settings for other accounts stay as they were. Only the log level
// changes, because at INFO sshd does not log whose certificate it refused, and by which CA.
func (p Plan) SSHD() string {
	var b strings.Builder
	b.WriteString(generated)
	if len(p.GrantOnly) == 0 && p.Breakglass == nil {
		return b.String()
	}
	b.WriteString("LogLevel VERBOSE\n")
	if len(p.GrantOnly) > 0 {
		b.WriteString("Match User " + joinAccounts(p.GrantOnly) + "\n")
		for _, kv := range p.keywords() {
			b.WriteString("    " + kv[0] + " " + kv[1] + "\n")
		}
	}
	return b.String() + p.custodiansBlock() + "Match all\n"
}

// CAFile returns the content of TrustedUserCAKeys. If sshd trusts the file for other accounts too, it does not ask the
// agent for them. The file must then be empty, or compromised brokers could sign certificates for them. There are no
// logins by certificate until somebody removes that setting.
func (p Plan) CAFile() string {
	if p.CAFileShared {
		return "# No key stands here while another line of sshd's configuration trusts this file too: pim-hostd doctor\n"
	}
	var b strings.Builder
	for _, k := range p.CAs {
		b.WriteString(string(k) + "\n")
	}
	return b.String()
}

const generated = "# Written by pim-hostd enforce from the signed policy; pim-hostd observe takes it away. Changes here are undone.\n"

func joinAccounts(accounts []statement.Account) string {
	var out []string
	for _, a := range accounts {
		out = append(out, string(a))
	}
	list := strings.Join(out, ",")
	if strings.Contains(list, "'") { // newer versions of sshd read it as a quote
		return `"` + list + `"`
	}
	return list
}

func sorted(set map[statement.Account]bool) []statement.Account {
	var out []statement.Account
	for a := range set {
		out = append(out, a)
	}
	slices.Sort(out)
	return out
}
