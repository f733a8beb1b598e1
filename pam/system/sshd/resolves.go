package sshd

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// NeedsResolver reports whether running this sshd may need DNS, which the agent's systemd unit cannot reach. That is
// the case if a ListenAddress is a host name. sshd resolves that name even in its test modes, -t and -T, and fails if
// it cannot.
func (s Server) NeedsResolver() bool {
	config, _ := ReadConfig(s.ConfigFile()) // ignore the error, which pim-hostd doctor reports separately
	return config.NeedsResolver()
}

// NeedsResolver reports whether any ListenAddress in the configuration is a host name, which sshd may need DNS to
// resolve. See Server.NeedsResolver.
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
