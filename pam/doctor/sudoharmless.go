package doctor

import (
	"regexp"
	"slices"
	"strings"

	"pim-ssh/pam/sudoers/sudoersfile"
)

// The settings that may follow our drop-in, where hardening scripts append them. None of them decides who may run what,
// changes how sudo asks PAM or records a terminal, or undoes a setting that custodians need. The agent leaves sudo's log
// to an administrator who sets logfile.
var (
	harmlessWhenOn  = []string{"always_set_home", "env_reset", "ignore_dot", "tty_tickets", "use_pty"}
	harmlessWhenOff = []string{"pwfeedback", "requiretty", "visiblepw"}
	alwaysHarmless  = []string{"badpass_message", "insults", "lecture", "logfile", "mail_always", "mail_badpass",
		"mail_no_host", "mail_no_perms", "mail_no_user", "mailsub", "mailto", "passwd_timeout", "passwd_tries", "syslog",
		"syslog_badpri", "syslog_goodpri", "timestamp_timeout", "timestamp_type"}
)

// notAComment matches the lines that begin with # and count: an include, or a rule for a uid.
var notAComment = regexp.MustCompile(`^#(include|-?[0-9])`)

// sudoersLines returns the lines of a sudoers file, without comments and empty lines.
func sudoersLines(text []byte) (lines []string) {
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" && (line[0] != '#' || notAComment.MatchString(line)) {
			lines = append(lines, line)
		}
	}
	return lines
}

// lastDecidingLine returns the last line that is not known to be harmless, or "".
func lastDecidingLine(lines []string) string {
	for _, line := range slices.Backward(lines) {
		if !isHarmless(line) {
			return line
		}
	}
	return ""
}

// isHarmless reports whether a line is a complete Defaults line that has only harmless settings.
func isHarmless(line string) bool {
	read, err := sudoersfile.Parse([]byte(line))
	if err != nil || len(read.Skipped) > 0 || len(read.Specs) > 0 || len(read.Defaults) != 1 || strings.HasSuffix(line, `\`) {
		return false
	}
	for _, option := range read.Defaults[0].Options {
		for name, value := range option {
			if !slices.Contains(alwaysHarmless, name) && !(value == true && slices.Contains(harmlessWhenOn, name)) &&
				!(value == false && slices.Contains(harmlessWhenOff, name)) {
				return false
			}
		}
	}
	return true
}
