//go:build root && slow

package compat

import "strings"

// formerSpellings lets the tests drive every release with the current commands. A release older than the one in a row gets
// the former spelling instead. The first row that matches the start of a command applies.
var formerSpellings = []struct{ since, current, former string }{
	{"0.4.0", "account ", ""},
	{"0.4.0", "access ", ""},
	{"0.4.0", "audit evidence", "evidence"},
	{"0.4.0", "audit standing", "standing"},
	{"0.4.0", "cancel g-", "return g-"},
	{"0.4.0", "cancel r-", "withdraw r-"},
	{"0.4.0", "block --list", "key list"},
	{"0.4.0", "block --subject", "subject block --subject"},
	{"0.4.0", "block", "key block"},
	{"0.4.0", "unblock", "key unblock"},
	{"0.6.0", "login --no-sso", "join"},
	{"0.6.0", "policy edit", "policy set"},
	{"0.6.0", "policy propose chain", "policy apply chain"}, // the tests name signed policy files chain…
}

// spell returns the arguments with which this build's pim-ssh runs a command.
func (b build) spell(words []string) []string {
	const separator = "\x00" // an argument can contain spaces
	join := strings.NewReplacer(" ", separator).Replace
	line := strings.Join(words, separator)
	for _, s := range formerSpellings {
		if rest, matches := strings.CutPrefix(line, join(s.current)); matches && b.isBefore(s.since) {
			line = join(s.former) + rest
			break
		}
	}
	if b.isBefore("0.4.0") {
		line = strings.Replace(line, join(" --out "), join(" -o "), 1)
	}
	return strings.Split(line, separator)
}
