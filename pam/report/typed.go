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
	// optionBeforeValue matches the sudo options whose value is the next word, such as -u. optionAlone matches those
	// that are complete in one word, such as -n. Both patterns hold for classic sudo and for sudo-rs.
	optionBeforeValue = regexp.MustCompile(`^-[AbEHkKnPSis]*[gpu]$`)
	optionAlone       = regexp.MustCompile(`^(-[AbEHkKnPSis]+|--[a-z-]+=.*)$`)
)

// typedCommand extracts the command from sudo's /proc/PID/cmdline, for a run that is not in our sudo log.
func typedCommand(cmdline string) string {
	if run, known := sudoers.ParseCmdline(cmdline); known && run.Words != nil {
		return text.CommandLine(run.Words)
	}
	return wholeLine(cmdline)
}

// wholeLine returns the whole command line, including sudo and its options, so that misparsing an option cannot hide
// the command.
//
// It redacts the values in VAR=value arguments, which may be secrets. It stops redacting at the first word that it does
// not recognise, because the command may start there.
func wholeLine(cmdline string) string {
	words := strings.Split(strings.TrimSuffix(cmdline, "\x00"), "\x00")
	edits := strings.Contains(path.Base(words[0]), "sudoedit")
	words[0] = "sudo"
	if edits { // the caller controls argv[0], so it is replaced by a fixed word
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
