package configfiles

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

const (
	// SudoersFile is the first file that sudo reads.
	SudoersFile = "/etc/sudoers"
	// SudoersRSFile, if it exists, is what sudo-rs reads in place of SudoersFile.
	SudoersRSFile = "/etc/sudoers-rs"
	// SudoersDropIn is our sudoers file. Plan.Sudoers returns its content.
	SudoersDropIn = "/etc/sudoers.d/zz-pim-ssh"
	// GrantRulesDir is where the agent writes a sudoers file for each open grant.
	GrantRulesDir = "/run/pim-ssh/sudoers.d"
	// TerminalLogDir is where sudo creates the I/O log of a recorded command. pim-record takes the terminal data from
	// there.
	TerminalLogDir = "/run/pim-ssh/iolog"
)

// Sudoers returns the content of our sudoers drop-in. In sudoers the last matching rule wins, so the drop-in begins by
// denying everything that earlier files allow, except to uid 0 and the KeepSudoers accounts. It then allows the exempt
// commands, and includes the grants' rule files. None of this needs a running agent.
//
// The rules mean the same to classic sudo and to sudo-rs, so switching between the two opens no bypass. Only the
// Defaults settings differ. They are on separate lines, because sudo skips a whole line if it does not understand part
// of it.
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

	// The following Defaults change whose password sudo asks for. Limit them to the accounts whose old sudo rules were
	// denied above. For an account that keeps its rules, they could weaken those rules, for example by no longer
	// requiring root's password.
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

// custodiansRule returns the sudoers lines that let the break-glass account run any command. They come last, so they
// override all other rules. They also make sudo record the session, but still run the command if recording fails.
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
	// verifypw=any keeps `sudo -v` from asking for a password. !targetpw and !rootpw make sudo ask PAM about the
	// calling account, rather than the target account or root.
	//
	// sudo-rs supports all three, so this line keeps working if a host switches to it. !runaspw would belong here too,
	// but sudo-rs does not know it and would skip the whole line, so it is in noGrantSettings.
	callerSettings = []string{"verifypw=any", "!targetpw", "!rootpw"}
	// roleAccountSettings apply when sudo is run from an account that a role names. !authenticate makes sudo ask PAM
	// even if no rule matches. That lets the agent tell a user who is in the wrong account which account to use.
	roleAccountSettings = []string{"!authenticate"}
	pamPhaseSettings    = []string{"pam_acct_mgmt", "pam_session", "pam_setcred", "!intercept"}
	pamServiceSettings  = []string{"pam_service=sudo", "pam_login_service=sudo-i", "pam_askpass_service=sudo"}
	// Piped stdout and stderr are not recorded, because sudo loses the end of a recorded pipe if the reader is slow.
	recordingSettings = []string{"log_input", "log_output", "!log_stdout", "!log_stderr", "!log_passwords", "iolog_flush",
		"!compress_io", "ignore_iolog_errors", "ignore_logfile_errors"}
	custodianSudoSettings = []string{"iolog_dir=" + RecordingsDir, `iolog_file="%{seq}"`, "iolog_user=root",
		"!requiretty", "!noexec"}
)

// SudoSettings returns every Defaults setting that our sudoers drop-in can contain. The drop-in leaves out those that
// the installed sudo does not support. That is safe, because no other file can then set them to an unsafe value either.
func SudoSettings() []string {
	return slices.Concat(noGrantSettings, callerSettings, roleAccountSettings, pamPhaseSettings, pamServiceSettings,
		recordingSettings, custodianSudoSettings)
}

// defaults returns a Defaults line with the settings that this host's sudo supports, or "" if it supports none.
func (p Plan) defaults(scope string, settings []string) string {
	known := lists.Without(settings, p.UnknownSudoSettings...)
	if len(known) == 0 {
		return ""
	}
	return "Defaults" + scope + " " + strings.Join(known, ", ") + "\n"
}

// These texts replace sudo's password prompt and its failure message. Grants' rules need no password, so on an
// enforcing host sudo tries to authenticate only if no rule matches (see NoPasswordLine). The user then lacks a grant,
// and no password will help. The prompt is not shown with `sudo -n` or `sudo -p`. Both texts are written to /etc, so
// they must not be reworded.
const (
	noGrantPrompt  = "pim-ssh: no grant lets you do this. To ask for one: pim-ssh sudo COMMAND (no password helps: press Enter) "
	noGrantFailure = "no grant; to ask for one: pim-ssh sudo COMMAND"
)
