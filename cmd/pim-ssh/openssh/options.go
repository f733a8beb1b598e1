package openssh

import (
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
)

var (
	// valueOption matches an ssh argument that ends in a flag which takes a value, such as -p, -p22 or -vp22. It
	// captures that flag's letter ("p"), and the value if it is in the same argument ("22").
	valueOption = text.LazyRegexp(`(?s)^-[46AaCfGgKkMNnqsTtVvXxYy]*([BbcDEeFIiJLlmOoPpQRSWw])(.*)$`)
	// noLoginOption matches the ssh flags that do not log in, even when combined with others as in -vG. They are -G,
	// which prints the configuration, and -O, which controls a shared connection.
	noLoginOption = text.LazyRegexp(`^-[46AaCfgKkMNnqsTtVvXxYy]*[GO]`)
	// tunnelOption matches the ssh flags that forward a port.
	tunnelOption = text.LazyRegexp(`^-[46AaCfgKkMNnqsTtVvXxYy]*[DLRW]`)
	userSetting  = text.LazyRegexp(`^(?i:user)[ =]+"?([^"]+)"?$`)
	// ownFlag matches a flag that is meant for pim-ssh instead of ssh, such as --json or -q. If the flag has a value,
	// that must be in the same string, as in -ojson.
	ownFlag = text.LazyRegexp(`^(--.*|-[qh]|-q?o=?(json|text))$`)
)

// MoveHostFirst rewrites the arguments "ssh OPTIONS HOST …" to "ssh HOST OPTIONS …". rsync and git use the first order, but
// our ssh subcommand expects the second. If the options name an account, with -l or -o User, HOST becomes ACCOUNT@HOST.
// The arguments of other subcommands are returned unchanged.
func MoveHostFirst(args []string) []string {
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
	// An account in the options replaces any account in ACCOUNT@HOST. ssh would do the same, because it uses the first
	// account on its command line.
	if account := accountIn(options); account != "" {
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

// accountIn returns the account from the first -l or -o User option in ssh's arguments, or "". It stops at the first
// argument that is not an option.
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

// logsIn reports whether an ssh command line really logs in, unlike ssh -G or ssh -O.
func logsIn(args []string) bool { return !hasOption(args, noLoginOption()) }

// hasOption reports whether an ssh command line has a matching option. It checks the options both before and after the
// host name, and stops at the remote command.
func hasOption(args []string, option *regexp.Regexp) bool {
	for hasHost := false; len(args) > 0 && args[0] != "--"; args = args[min(optionLength(args[0]), len(args)):] {
		switch {
		case option.MatchString(args[0]):
			return true
		case strings.HasPrefix(args[0], "-"):
		case hasHost:
			return false
		default:
			hasHost = true
		}
	}
	return false
}
