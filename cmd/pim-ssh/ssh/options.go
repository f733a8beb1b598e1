package ssh

import (
	"slices"
	"strings"

	"pim-ssh/broker/text"
)

var (
	// valueOption matches a group of ssh(1) flags whose last flag takes a value. It captures that flag's letter and any
	// attached value.
	valueOption = text.LazyRegexp(`(?s)^-[46AaCfGgKkMNnqsTtVvXxYy]*([BbcDEeFIiJLlmOoPpQRSWw])(.*)$`)
	// noLoginOption matches a group of flags that contains -G (print the configuration) or -O (control a master).
	noLoginOption = text.LazyRegexp(`^-[46AaCfgKkMNnqsTtVvXxYy]*[GO]`)
	userSetting   = text.LazyRegexp(`^(?i:user)[ =]+"?([^"]+)"?$`)
	// ownFlag matches the flags of pim-ssh itself, with their values attached.
	ownFlag = text.LazyRegexp(`^(--.*|-[qh]|-q?o=?(json|text))$`)
)

// HostFirst rewrites the command line "ssh OPTIONS HOST …", as rsync and git write it, to "ssh HOST OPTIONS …", which
// Command parses. An account in -l or -o User goes before the host. It returns other command lines unchanged.
func HostFirst(args []string) []string {
	command := slices.IndexFunc(args, func(arg string) bool { return !ownFlag().MatchString(arg) })
	if command < 0 || args[command] != "ssh" {
		return args
	}

	own := slices.Clone(args[:command+1])
	rest := args[command+1:]
	var options []string
	for len(rest) > 1 && strings.HasPrefix(rest[0], "-") && !slices.Contains(own, "--") {
		option := rest[:optionLength(rest[0])]
		rest = rest[len(option):]
		if ownFlag().MatchString(strings.Join(option, "")) {
			own = append(own, option...)
		} else {
			options = append(options, option...)
		}
	}

	if len(rest) == 0 {
		return own
	}
	host := rest[0]
	if account := accountIn(options); account != "" { // ssh takes the first account that it reads
		host = account + "@" + host[strings.LastIndex(host, "@")+1:]
	}
	return slices.Concat(own, []string{host}, options, rest[1:])
}

// optionLength returns 2 for an option whose value is the next argument, and else 1.
func optionLength(option string) int {
	if m := valueOption().FindStringSubmatch(option); option == "--output" || option == "--profile" || (m != nil && m[2] == "") {
		return 2
	}
	return 1
}

// accountIn returns the first account that the options at the start of args name, or "".
func accountIn(args []string) string {
	for len(args) > 0 && strings.HasPrefix(args[0], "-") && args[0] != "--" {
		length := min(optionLength(args[0]), len(args))
		switch m := valueOption().FindStringSubmatch(strings.Join(args[:length], "")); {
		case m != nil && m[1] == "l":
			return m[2]
		case m != nil && m[1] == "o" && userSetting().MatchString(m[2]):
			return userSetting().FindStringSubmatch(m[2])[1]
		}
		args = args[length:]
	}
	return ""
}

// logsIn reports whether an ssh command line really logs in, unlike ssh -G or ssh -O. It checks the options both before
// and after the host name, and stops at the remote command.
func logsIn(args []string) bool {
	for hasHost := false; len(args) > 0 && args[0] != "--"; args = args[min(optionLength(args[0]), len(args)):] {
		switch {
		case noLoginOption().MatchString(args[0]):
			return false
		case strings.HasPrefix(args[0], "-"):
		case hasHost:
			return true
		default:
			hasHost = true
		}
	}
	return true
}
