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
	// EnforcingDir exists while a host enforces. It has an empty file for each of ModuleNames.
	EnforcingDir = "/var/lib/pim-ssh/enforcing"
	// ConsoleRefused is the name in EnforcingDir that makes the module refuse root at the machine's own console.
	ConsoleRefused = ".console-refused"
	// keepsSudoers, followed by an account name, is the name of a marker file in EnforcingDir. It tells the PAM module
	// that the account keeps its own sudo rules, so sudo may still ask it for a password.
	keepsSudoers = ".keeps-sudoers-"
)

// ModuleNames returns the file names in EnforcingDir, which tell the PAM module what to refuse even while the agent is
// down. They are the grant-only accounts, the break-glass account (which only custodians' keys may log in to), and
// markers for settings, which begin with a dot.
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

// CustodianLine ends a PAM phase successfully for custodians, whose keys sshd has accepted, and ignores everybody else.
// It must come first, so that /run/nologin, an expired account, a limit on groups or a dead logind cannot keep
// custodians out.
func CustodianLine(phase string) string {
	return phase + "\t[success=done default=ignore]\tpam_pim.so breakglass\n"
}

// RunuserLine calls our module from runuser's PAM file, which includes no shared stack. The module then points tmux and
// screen to the socket directory of the account that runuser switches to. Otherwise that account would inherit root's
// socket directory.
const RunuserLine = "-session\toptional\tpam_pim.so\n"
