package sshd

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
)

// Refusal checks whether sshd refuses an account regardless of its key, for example through DenyUsers. If so, "why"
// describes the setting. If a setting refuses the account only from some addresses, as DenyUsers USER@HOST does, it is
// described in "partly" instead.
func (s Settings) Refusal(account string, groups []string) (why, partly string) {
	hasGroup := func(pattern string) bool {
		return slices.ContainsFunc(groups, func(group string) bool { return matchesPattern(pattern, group) })
	}

	if s.Get("RefuseConnection") == "yes" { // since OpenSSH 9.9
		return "sshd's RefuseConnection keeps it out", ""
	}
	for _, pattern := range s.All("DenyUsers") {
		switch hosts, named := hostsOfUser(pattern, account); {
		case named && hosts == "*":
			return "sshd's DenyUsers " + pattern + " keeps it out", ""
		case named && !IsLoopback(hosts):
			partly = "sshd's DenyUsers " + pattern + " keeps it out"
		}
	}
	if allowed := s.All("AllowUsers"); len(allowed) > 0 && !slices.ContainsFunc(allowed, func(pattern string) bool {
		hosts, named := hostsOfUser(pattern, account)
		return named && !IsLoopback(hosts)
	}) {
		return "sshd's AllowUsers does not name it", ""
	}

	if i := slices.IndexFunc(s.All("DenyGroups"), hasGroup); i >= 0 {
		return "sshd's DenyGroups " + s.All("DenyGroups")[i] + " keeps it out", ""
	}
	if allowed := s.All("AllowGroups"); len(allowed) > 0 && !slices.ContainsFunc(allowed, hasGroup) {
		return "sshd's AllowGroups names none of its groups", ""
	}
	return "", partly
}

// hostsOfUser reports whether a pattern USER or USER@HOSTS names an account, and from which hosts.
func hostsOfUser(pattern, account string) (hosts string, named bool) {
	at := strings.LastIndex(pattern, "@")
	if at < 0 {
		return "*", matchesPattern(pattern, account)
	}
	return pattern[at+1:], matchesPattern(pattern[:at], account)
}

// matchesPattern matches like sshd, which knows only * and ?.
func matchesPattern(pattern, name string) bool {
	// Cannot fail, because the special characters are escaped.
	is, _ := path.Match(strings.NewReplacer(`\`, `\\`, "[", `\[`).Replace(pattern), name)
	return is
}

// Origins returns example connections from other machines. There is one for each address, host or port pattern in a
// Match line, including negated patterns, so that checking them all exercises every such pattern.
func (all Config) Origins() []Connection {
	var from []Connection
	add := func(c Connection) {
		if !IsLoopback(c.addr) && !IsLoopback(c.host) {
			from = lists.AppendNew(from, c)
		}
	}

	far := Remote()
	add(far)
	for _, d := range all {
		matching, differs := far.matching(d.Match)
		if !differs {
			continue
		}
		for _, c := range remoteConnections {
			add(c)
		}
		for criterion, patterns := range criteria(d.Match) {
			for pattern := range strings.SplitSeq(patterns, ",") {
				c, _ := matching.matching(criterion + " " + pattern)
				add(c)
			}
		}
	}

	return slices.DeleteFunc(from, func(c Connection) bool {
		_, err := netip.ParseAddr(c.addr)
		return err != nil // drop an example whose pattern could not be turned into a valid IP address
	})
}

// IsLoopback reports whether a host name or address means this machine itself.
func IsLoopback(host string) bool {
	return host == "localhost" || host == "::1" || strings.HasPrefix(host, "127.")
}
