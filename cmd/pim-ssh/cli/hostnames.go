package cli

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
)

// FindHost returns the host with the given name or, failing that, the given address. If several hosts have the address,
// it returns the newest, because new machines reuse the addresses of retired ones.
func FindHost(hosts map[statement.HostName]client.Host, asked string) (client.Host, error) {
	normal := hostaddr.Normalize(asked)
	if host, named := hosts[statement.HostName(normal)]; named {
		return host, nil
	}

	newestFirst := slices.SortedFunc(maps.Values(hosts), func(a, b client.Host) int {
		return cmp.Or(cmp.Compare(b.Token.Created, a.Token.Created), cmp.Compare(a.Token.Name, b.Token.Name))
	})
	hasAddress := func(host client.Host) bool {
		return host.Token.Pool == "" && slices.ContainsFunc(host.Token.Addresses,
			func(address string) bool { return hostaddr.Normalize(address) == normal })
	}
	// As a second choice, accept a host whose name or address matches apart from the port.
	answers := func(host client.Host) bool { return host.AnswersTo(asked) }
	for _, fits := range []func(client.Host) bool{hasAddress, answers} {
		if at := slices.IndexFunc(newestFirst, fits); at >= 0 {
			return newestFirst[at], nil
		}
	}
	return client.Host{}, NotEnrolled(asked, Names(hosts))
}

// NotEnrolled is the error for an unknown host, with the nearest of the known names.
func NotEnrolled(asked string, known []string) error {
	return WithCode("host-missing", Missing("pim-ssh roles", "no host %s is enrolled%s", asked, DidYouMean(asked, known)))
}

// HostAddress returns the address that ssh connects to: the host's name if its enrolment token lists that as an
// address, and otherwise the token's first address.
func HostAddress(of client.Host) (host, port string) {
	if slices.Contains(of.Token.Addresses, string(of.Token.Name)) {
		return string(of.Token.Name), ""
	}
	return hostaddr.Split(of.Token.Addresses[0])
}

// KeepPort keeps a host's port when the user types a new address without one. For example, if all addresses in "listed"
// use port 2222, then "db1" becomes "db1:2222". If their ports differ, the typed address is returned unchanged.
func KeepPort(typed string, listed []string) string {
	var ports []string
	for _, address := range listed {
		_, port := hostaddr.Split(address)
		ports = append(ports, cmp.Or(port, "22"))
	}
	host, _ := hostaddr.Split(typed)
	if host != strings.Trim(typed, "[]") || len(slices.Compact(ports)) != 1 {
		return typed
	}
	return net.JoinHostPort(host, ports[0])
}
