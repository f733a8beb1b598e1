package report

import (
	"path"
	"regexp"
	"strings"

	"pim-ssh/broker/lib/text"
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

// wholeLine formats sudo's whole command line for a report, including sudo and its options. It does not try to extract
// the command, because misparsing an option could then hide what was run.
//
// It redacts the values of VAR=value arguments before the command, since they may be secrets. The first word that is
// neither such an argument nor a known option may be the command, so nothing is redacted from there on.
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
