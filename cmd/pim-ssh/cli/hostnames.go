package cli

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
)

// FindHost returns the host that ssh means by a name or an address. A name counts before an address. Of several hosts with
// one address it returns the newest, because an address passes from a dead machine to a new one.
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
	answers := func(host client.Host) bool { return host.AnswersTo(asked) } // also on another port
	for _, fits := range []func(client.Host) bool{hasAddress, answers} {
		if at := slices.IndexFunc(newestFirst, fits); at >= 0 {
			return newestFirst[at], nil
		}
	}
	return client.Host{}, NotEnrolled(asked, Names(hosts))
}

// NotEnrolled is the error for an unknown host, with the nearest of the known names.
func NotEnrolled(asked string, known []string) error {
	return Missing("pim-ssh roles", "no host %s is enrolled%s", asked, DidYouMean(asked, known))
}

// HostAddress returns where ssh dials: the host's name when the token lists it, else the token's first address.
func HostAddress(of client.Host) (host, port string) {
	if slices.Contains(of.Token.Addresses, string(of.Token.Name)) {
		return string(of.Token.Name), ""
	}
	return hostaddr.Split(of.Token.Addresses[0])
}

// KeepPort gives an address that was typed without a port the one that all listed addresses have.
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
