package sudoers

import (
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// Run is a parsed sudo command line. sudo is setuid, so the user cannot alter its command line in /proc after starting
// it.
type Run struct {
	// As is the target account. Without -u we assume root, but sudoers may set another runas_default. The real account
	// is known only in PAM's open_session.
	As    statement.Account
	Words []string // the command and its arguments; nil if sudo chooses the program, as for -i and -s
}

// ParseCmdline reads sudo's /proc/PID/cmdline. It knows the common short options, and returns false for all else.
func ParseCmdline(cmdline string) (Run, bool) {
	words := strings.Split(strings.TrimSuffix(cmdline, "\x00"), "\x00")
	if len(cmdline) >= system.BufferSize || path.Base(words[0]) != "sudo" {
		return Run{}, false
	}

	run := Run{As: "root"}
	shell := false
	words = words[1:]
	for len(words) > 0 && strings.HasPrefix(words[0], "-") && words[0] != "--" {
		options := words[0][1:]
		last := strings.TrimLeft(options, "AbEHkKnPSis") // skip the options that take no value
		shell = shell || strings.ContainsAny(options, "is")
		switch {
		case last == "" && options != "":
			words = words[1:]
		case last == "u" && len(words) > 1:
			run.As = statement.Account(words[1])
			words = words[2:]
		case last == "p" && len(words) > 1:
			words = words[2:]
		default:
			return Run{}, false
		}
	}

	if len(words) > 0 && words[0] == "--" {
		words = words[1:]
	}
	if len(words) > 0 && strings.Contains(words[0], "=") { // give up at VAR=value, because more options may follow it
		return Run{}, false
	}
	if !shell && len(words) > 0 {
		run.Words = words
	}
	return run, true
}

// MayChooseGroup reports whether sudo's /proc/PID/cmdline may have the option -g. In doubt, it returns true.
func MayChooseGroup(cmdline string) bool {
	isGroupOption := func(word string) bool {
		if long, isLong := strings.CutPrefix(word, "--"); isLong {
			return strings.HasPrefix(long, "g") // sudo accepts abbreviations
		}
		return strings.HasPrefix(word, "-") && strings.Contains(word, "g")
	}
	_, isParsed := ParseCmdline(cmdline) // which does not know -g
	return !isParsed && (len(cmdline) >= system.BufferSize || slices.ContainsFunc(strings.Split(cmdline, "\x00"), isGroupOption))
}

// MayMatch returns the commands in rules that could have allowed this run.
func (r Run) MayMatch(rules []policy.SudoRule) []policy.Command {
	var commands []policy.Command
	for _, rule := range rules {
		if policy.RunsAs(rule, r.As) || strings.EqualFold(string(rule.As), string(r.As)) { // sudo ignores case
			commands = append(commands, rule.Commands...)
		}
	}
	return slices.DeleteFunc(commands, func(command policy.Command) bool {
		if command == policy.All || r.Words == nil {
			return false
		}
		program, arguments, _ := strings.Cut(string(command), " ")
		typed := strings.Join(r.Words[1:], " ")
		return path.Base(program) != path.Base(r.Words[0]) || (typed != arguments && typed != `""`)
	})
}
