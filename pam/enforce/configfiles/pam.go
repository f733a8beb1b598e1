package configfiles

import (
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const (
	// PAMDir has a file for each PAM service.
	PAMDir = "/etc/pam.d"
	// EnforcingDir exists only while the host enforces. It holds empty marker files for the PAM module, such as one for
	// each account that requires a grant; see Plan.ModuleNames.
	EnforcingDir = "/var/lib/pim-ssh/enforcing"
	// ConsoleRefused is the name of a marker file in EnforcingDir. If it exists, the PAM module refuses root logins at
	// the console.
	ConsoleRefused = ".console-refused"
	// keepsSudoers, followed by an account name, is the name of a marker file in EnforcingDir. It tells the PAM module
	// that the account keeps its own sudo rules, so sudo may still ask it for a password.
	keepsSudoers = ".keeps-sudoers-"
)

// ModuleNames returns the names of the marker files that belong in EnforcingDir. From those files, the PAM module knows
// what to refuse even while the agent is down.
//
// There is a file for each account that requires a grant, and one for the break-glass account, which only custodians'
// keys may log in to. Names that begin with a dot stand for settings rather than accounts.
func (p Plan) ModuleNames() []statement.Account {
	names := slices.Clone(p.GrantOnly)
	if p.Breakglass != nil {
		names = append(names, policy.BreakglassAccount)
	}
	if p.Console == policy.ConsoleRefuses {
		names = append(names, ConsoleRefused)
	}
	for _, account := range p.KeepSudoers() {
		names = append(names, keepsSudoers+account)
	}
	return names
}

// InsideLine must come directly before each pam_systemd line. Without it, pam_systemd moves a process out of its
// grant's unit into a new session, which would outlive the grant.
const InsideLine = "session\t[success=1 default=ignore]\tpam_pim.so inside\n"

// CallsSystemd reports whether a line of a PAM file calls pam_systemd.
func CallsSystemd(line string) bool {
	line, _, _ = strings.Cut(line, "#")
	fields := strings.Fields(line)
	return len(fields) > 2 && strings.EqualFold(strings.TrimPrefix(fields[0], "-"), "session") &&
		slices.ContainsFunc(fields, func(word string) bool { return path.Base(word) == "pam_systemd.so" })
}

// NoPasswordLine is the first line of sudo's auth phase, which runs only if no grant's rule has matched. On an
// enforcing host, it refuses at once instead of prompting for a password, so that pam_faillock does not count a failed
// attempt. The line has no effect if our module is missing or too old.
const NoPasswordLine = "auth\t[maxtries=die default=ignore]\tpam_pim.so\n"

// CustodianLine returns a PAM line that lets a break-glass login skip the rest of the phase, once sshd has accepted the
// custodians' keys. It has no effect on other logins.
//
// The line must come first. Otherwise another module could keep custodians out, for example because of /run/nologin, an
// expired account, a group restriction or a dead logind.
func CustodianLine(phase string) string {
	return phase + "\t[success=done default=ignore]\tpam_pim.so breakglass\n"
}

// RunuserLine calls our module from runuser's PAM file, which does not include the system-wide PAM files. When root
// runs `runuser -u alice`, the module then points tmux and screen to alice's socket directory. Otherwise she would
// inherit the path of root's.
const RunuserLine = "-session\toptional\tpam_pim.so\n"
