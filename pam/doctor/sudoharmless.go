package doctor

import (
	"regexp"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/sudoers/sudoersfile"
)

// Our drop-in should be the last thing in sudoers, but hardening scripts often append Defaults lines. Those cannot
// override a rule, so doctor tolerates them, unless they change one of the settings that we rely on.
var (
	ourSettings = append(configfiles.SudoSettings(), "log_allowed", "log_denied", "log_stdin", "log_ttyin", "log_ttyout")
	// These affect only sudo's prompts and additional logging.
	mayBeUndone = []string{"authfail_message", "log_stderr", "log_stdout", "passprompt", "passwd_tries", "verifypw"}
)

// notAComment matches sudoers lines that begin with # but are not comments: an include, or a rule for a uid.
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
			if undoesOurSetting(name, value) {
				return false
			}
		}
	}
	return true
}

func undoesOurSetting(name string, value any) bool {
	isOurs := slices.ContainsFunc(ourSettings, func(setting string) bool {
		return strings.HasPrefix(strings.TrimPrefix(setting, "!")+"=", name+"=")
	})
	return isOurs && !slices.Contains(mayBeUndone, name) && !slices.Contains(ourSettings, sudoers.FormatSetting(name, value))
}
