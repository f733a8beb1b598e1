package sshd

import (
	"iter"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/enforce/configfiles"
)

// Connection describes a hypothetical SSH connection, for evaluating Match blocks in sshd_config. It has the client's
// host name and address, and the server's address and port.
type Connection struct{ host, addr, laddr, lport string }

func (c Connection) criteria(account string) string {
	return "user=" + account + ",host=" + c.host + ",addr=" + c.addr + ",laddr=" + c.laddr + ",lport=" + c.lport
}

// Local returns a connection from this machine itself.
func Local() Connection { return Connection{"localhost", "127.0.0.1", "127.0.0.1", "22"} }

// Remote returns a connection from the internet.
func Remote() Connection { return Connection{"far.example", "203.0.113.7", "192.0.2.1", "22"} }

// remoteConnections are example connections from a public, a private and an IPv6 address. They are checked if any Match
// block depends on the connection.
var remoteConnections = []Connection{Remote(), {"near.example", "10.1.2.3", "10.1.2.1", "22"},
	{"six.example", "2001:db8::7", "2001:db8::1", "22"}}

// Connections returns example connections for checking sshd's settings. If no Match block depends on the connection, a
// local connection is enough. Otherwise it adds remote connections, and a connection for each Match block.
func (all Config) Connections() []Connection {
	from := all.MatchedConnections()
	if len(from) > 0 {
		from = slices.Concat(remoteConnections, from)
	}
	return append([]Connection{Local()}, from...)
}

// MatchedConnections returns an example connection for each Match block that tests the connection.
func (all Config) MatchedConnections() []Connection {
	var from []Connection
	for _, d := range all {
		if c, differs := Local().matching(d.Match); differs {
			from = lists.AppendNew(from, c)
		}
	}
	return from
}

// matching returns a copy of c whose addresses, host name and port are changed to fit the given Match line of
// sshd_config. The result "differs" is false if the line tests none of those, as in "Match User alice".
func (c Connection) matching(match string) (_ Connection, differs bool) {
	for criterion, patterns := range criteria(match) {
		pattern, _, _ := strings.Cut(patterns, ",")
		example := strings.NewReplacer("*", "1", "?", "1", "!", "").Replace(pattern)
		switch criterion {
		case "address":
			c.addr = addressIn(example)
			differs = true
		case "localaddress":
			c.laddr = addressIn(example)
			differs = true
		case "host":
			c.host = example
			differs = true
		case "localport":
			c.lport = example
			differs = true
		}
	}
	return c, differs
}

// MatchesByUser reports whether sshd's settings may differ between accounts, because of a block such as "Match User" or
// "Match Group". If it returns false, checking one account's settings is enough. It ignores pim-ssh's own drop-in file,
// and assumes that a Match criterion that it does not know depends on the user.
func (all Config) MatchesByUser() bool {
	return slices.ContainsFunc(all, func(d Directive) bool {
		for criterion := range criteria(d.Match) {
			if d.File != configfiles.SSHDDropIn && !slices.Contains([]string{"all", "address", "localaddress", "host", "localport",
				"rdomain"}, criterion) {
				return true
			}
		}
		return false
	})
}

// matchWord matches one word of a Match line. parseDirective has removed a quote that ended the line.
var matchWord = regexp.MustCompile(`("[^"\n]*"?|[^\s="])+`)

// criteria returns the criteria of a Match in lower case with their patterns, for `User a,b` and `User=a,b`.
func criteria(match string) iter.Seq2[string, string] {
	return func(yield func(criterion, patterns string) bool) {
		words := matchWord.FindAllString(match, -1)
		for len(words) > 0 {
			criterion := strings.ToLower(words[0])
			patterns := ""
			words = words[1:]
			if criterion != "all" && criterion != "invalid-user" && len(words) > 0 {
				patterns = strings.ReplaceAll(words[0], `"`, "")
				words = words[1:]
			}
			if !yield(criterion, patterns) {
				return
			}
		}
	}
}

// addressIn returns an example address for a CIDR network or a partial IPv4 address. It returns any other pattern
// unchanged.
func addressIn(pattern string) string {
	if network, err := netip.ParsePrefix(pattern); err == nil {
		if network.IsSingleIP() {
			return network.Addr().String()
		}
		return network.Masked().Addr().Next().String()
	}
	if missing := 3 - strings.Count(pattern, "."); missing > 0 && strings.Trim(pattern, "0123456789.") == "" {
		return pattern + strings.Repeat(".1", missing)
	}
	return pattern
}
