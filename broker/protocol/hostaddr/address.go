package hostaddr

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// Split splits an address from a host token, which has the form host, host:port or [host]:port. Port 22 is returned as
// "".
func Split(address string) (host, port string) {
	host = address
	if inner, bracketed := strings.CutPrefix(address, "["); bracketed {
		host, port, _ = strings.Cut(inner, "]")
		port = strings.TrimPrefix(port, ":")
	} else if strings.Count(address, ":") == 1 { // a single colon marks a port, because an IPv6 address has at least two
		host, port, _ = strings.Cut(address, ":")
	}
	if port == "22" {
		return host, ""
	}
	return host, port
}

// Canonical writes an address as ssh looks it up in known_hosts: [host]:port, and for port 22 the host alone.
func Canonical(address string) string {
	host, port := Split(address)
	if port == "" {
		return host
	}
	return "[" + host + "]:" + port
}

// Normalize returns the same string for all spellings of a name or address. It ignores case, a final dot and port 22.
func Normalize(address string) string {
	address = strings.ToLower(Canonical(address))
	return strings.Replace(strings.TrimSuffix(address, "."), ".]", "]", 1)
}

var (
	// addressForm matches the three forms that Split accepts, and a bare IPv6 address.
	addressForm = text.LazyRegexp(`^([\w.-]+(:\w+)?|\[[\w.:-]+\](:\w+)?|[\w.]*:[\w.]*:[\w.:]*)$`)
	// dnsName requires a letter in the last label, to rule out mistyped IPv4 addresses.
	dnsName = text.LazyRegexp(`^([a-z0-9][a-z0-9-]*\.)*([0-9][a-z0-9-]*)?[a-z][a-z0-9-]*\.?$`)
)

// Parse returns the canonical form of an address that a user typed, if ssh can dial it. It is stricter than
// statement.ParseAddress, which must keep accepting every token that was ever signed.
func Parse(typed string) (string, error) {
	host, port := Split(typed)
	_, noIP := netip.ParseAddr(host)
	if !addressForm().MatchString(typed) || (noIP != nil && !dnsName().MatchString(host)) {
		return "", fmt.Errorf("%.80q: expected a lower-case name or an IP address, alone or as host:port or [host]:port",
			typed)
	}
	if _, err := strconv.ParseUint(port, 10, 16); port != "" && (err != nil || port[0] == '0') {
		return "", fmt.Errorf("%.80q: the port must be between 1 and 65535", typed)
	}
	return statement.ParseAddress(Canonical(typed))
}
