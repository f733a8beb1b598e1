package sshd

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// NeedsResolver reports whether the server has a ListenAddress that is a name. sshd resolves it even for -t and -T, and
// fails if it cannot. So it may need DNS, which the agent's unit does not reach.
func (s Server) NeedsResolver() bool {
	config, _ := ReadConfig(s.ConfigFile()) // doctor reports an unreadable configuration
	return config.NeedsResolver()
}

// NeedsResolver is Server.NeedsResolver for a configuration that has been read.
func (all Config) NeedsResolver() bool {
	return slices.ContainsFunc(all, func(d Directive) bool {
		words := strings.Fields(d.Value)
		if d.Keyword != "listenaddress" || len(words) == 0 {
			return false
		}
		host := strings.Trim(words[0], `"`)
		if withoutPort, _, err := net.SplitHostPort(host); err == nil {
			host = withoutPort
		}
		_, err := netip.ParseAddr(strings.Trim(host, "[]"))
		return err != nil && host != "localhost"
	})
}
