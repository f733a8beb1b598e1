package report

import (
	"path"
	"regexp"
	"strings"

	"pim-ssh/broker/text"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

var (
	variable = regexp.MustCompile(`^[A-Za-z_]\w*=`)
	// The options of which both sudos surely take the next word as the value, and those without a value.
	optionBeforeValue = regexp.MustCompile(`^-[AbEHkKnPSis]*[gpu]$`)
	optionAlone       = regexp.MustCompile(`^(-[AbEHkKnPSis]+|--[a-z-]+=.*)$`)
)

// typedCommand returns the command of a run that is in no log of ours, from sudo's /proc/PID/cmdline.
func typedCommand(cmdline string) string {
	if run, known := sudoers.ParseCmdline(cmdline); known && run.Words != nil {
		return text.CommandLine(run.Words)
	}
	return wholeLine(cmdline)
}

// wholeLine keeps sudo and its options, so that no mistake about them can hide the command. Variables lose their values,
// which may be secrets, but only where they surely stand before the command.
func wholeLine(cmdline string) string {
	words := strings.Split(strings.TrimSuffix(cmdline, "\x00"), "\x00")
	edits := strings.Contains(path.Base(words[0]), "sudoedit")
	words[0] = "sudo"
	if edits { // the caller chose this word
		words[0] = "sudoedit"
	}
	for i := 1; i < len(words) && !edits; i++ {
		if name := variable.FindString(words[i]); name != "" {
			words[i] = name + "..."
		} else if optionBeforeValue.MatchString(words[i]) {
			i++
		} else if !optionAlone.MatchString(words[i]) {
			break
		}
	}
	if len(cmdline) >= system.BufferSize {
		words = append(words, "...")
	}
	return text.CommandLine(words)
}
