package configfiles

import (
	"slices"
	"strings"

	"pim-ssh/broker/policy"
)

const (
	// SudoersFile is the first file that sudo reads.
	SudoersFile = "/etc/sudoers"
	// SudoersRSFile, if it exists, is what sudo-rs reads in place of SudoersFile.
	SudoersRSFile = "/etc/sudoers-rs"
	// SudoersDropIn is the path of Plan.Sudoers.
	SudoersDropIn = "/etc/sudoers.d/zz-pim-ssh"
	// GrantRulesDir is where the agent writes a sudoers file for each open grant.
	GrantRulesDir = "/run/pim-ssh/sudoers.d"
	// TerminalLogDir is where sudo opens its log of a recorded run's terminal, which pim-record then takes over.
	TerminalLogDir = "/run/pim-ssh/iolog"
)

// Sudoers returns the sudo drop-in. It first denies everything to everybody but uid 0 and KeepSudoers, whatever
// earlier files allow. Then come the exempt commands and the files of grants. The last matching rule wins in sudoers. It
// works without the agent.
//
// Classic sudo and sudo-rs read the rules alike, so a host that changes from one to the other stays closed. Only the
// settings depend on the sudo. They have lines of their own, because a sudo skips a line that it does not understand.
func (p Plan) Sudoers() string {
	var b strings.Builder
	b.WriteString(header)
	denied := []string{"ALL", "!#0"} // Do not use a User_Alias, because an earlier sudoers file could define the same name.
	for _, account := range p.KeepSudoers() {
		denied = append(denied, "!"+account.Sudoers())
	}
	b.WriteString(strings.Join(denied, ", ") + " ALL=(ALL:ALL) !ALL\n")

	for _, e := range p.Exempt {
		for _, c := range e.Commands {
			b.WriteString(e.Account.Sudoers() + " ALL=(" + e.As.Sudoers() + ") NOPASSWD: " + c.Sudoers() + "\n")
		}
		for _, c := range e.Patterns {
			b.WriteString(e.Account.Sudoers() + " ALL=(" + e.As.Sudoers() + ") NOPASSWD: " + c.Sudoers() + "\n")
		}
	}
	b.WriteString(IncludeGrantRules)

	// These settings change which password sudo asks for. They exclude the accounts that keep their own rules, because
	// they would widen those rules.
	callers := ":" + strings.Join(denied, ",")
	b.WriteString(p.defaults(callers, noGrantSettings) + p.defaults(callers, callerSettings))
	for _, account := range p.GrantOnly {
		if account != "root" && !slices.Contains(p.KeepSudoers(), account) {
			b.WriteString(p.defaults(":"+account.Sudoers(), roleAccountSettings))
		}
	}

	for _, scope := range []string{"", "!ALL"} { // per-command Defaults override global Defaults, so set both
		b.WriteString(p.defaults(scope, pamPhaseSettings) + p.defaults(scope, pamServiceSettings))
	}
	return b.String() + p.custodiansRule()
}

// IncludeGrantRules is the line of the drop-in that makes sudo read the rules of grants.
const IncludeGrantRules = "@includedir " + GrantRulesDir + "\n"

// custodiansRule returns the last rule of sudoers: custodians may run everything, whatever other rules say. sudo
// records their sessions, and continues if it cannot.
func (p Plan) custodiansRule() string {
	if p.Breakglass == nil {
		return ""
	}
	name := string(policy.BreakglassAccount)
	recording := recordingSettings
	if slices.Contains(p.UnknownSudoSettings, "!log_passwords") {
		recording = recording[1:] // drop log_input, which would record the passwords that custodians type
	}
	return name + " ALL=(ALL:ALL) NOPASSWD: ALL\n" + p.defaults(":"+name, recording) +
		p.defaults(":"+name, custodianSudoSettings)
}

// The drop-in's settings. Each list becomes one Defaults line.
var (
	noGrantSettings = []string{"passwd_tries=1", `passprompt="` + noGrantPrompt + `"`,
		`authfail_message="` + noGrantFailure + `"`, "!runaspw"}
	// Without these, sudo -v asks for a password, and PAM is asked about an account other than the caller's. sudo-rs
	// knows all three, so they apply as soon as a host switches to it. !runaspw is on another line, because sudo-rs
	// lacks it and would skip this one.
	callerSettings = []string{"verifypw=any", "!targetpw", "!rootpw"}
	// With authentication off, sudo calls PAM even if no rule matches. That lets the agent tell a user in a role's
	// account which account the role's sudo rules work from.
	roleAccountSettings = []string{"!authenticate"}
	pamPhaseSettings    = []string{"pam_acct_mgmt", "pam_session", "pam_setcred", "!intercept"}
	pamServiceSettings  = []string{"pam_service=sudo", "pam_login_service=sudo-i", "pam_askpass_service=sudo"}
	// Piped stdout and stderr are not recorded, because sudo loses the end of a recorded pipe if the reader is slow.
	recordingSettings = []string{"log_input", "log_output", "!log_stdout", "!log_stderr", "!log_passwords", "iolog_flush",
		"!compress_io", "ignore_iolog_errors", "ignore_logfile_errors"}
	custodianSudoSettings = []string{"iolog_dir=" + RecordingsDir, `iolog_file="%{seq}"`, "iolog_user=root",
		"!requiretty", "!noexec"}
)

// SudoSettings returns every setting that the drop-in can contain. It is safe to omit a setting that the installed sudo
// does not know, because no other file can set it either.
func SudoSettings() []string {
	return slices.Concat(noGrantSettings, callerSettings, roleAccountSettings, pamPhaseSettings, pamServiceSettings,
		recordingSettings, custodianSudoSettings)
}

// defaults returns a Defaults line with the settings that this host's sudo supports, or "" if it supports none.
func (p Plan) defaults(scope string, settings []string) string {
	known := slices.DeleteFunc(slices.Clone(settings), func(s string) bool { return slices.Contains(p.UnknownSudoSettings, s) })
	if len(known) == 0 {
		return ""
	}
	return "Defaults" + scope + " " + strings.Join(known, ", ") + "\n"
}

// The messages that sudo shows if no rule matches. sudo then runs PAM's auth phase (see NoPasswordLine) before it
// refuses. Grants' rules need no password, so on an enforcing host a user who is prompted has no grant, and no password
// helps. `sudo -n` does not prompt, and -p overrides the prompt. Both texts are written to /etc, so they must not be
// reworded.
const (
	noGrantPrompt  = "pim-ssh: no grant lets you do this. To ask for one: pim-ssh sudo COMMAND (no password helps: press Enter) "
	noGrantFailure = "no grant; to ask for one: pim-ssh sudo COMMAND"
)
