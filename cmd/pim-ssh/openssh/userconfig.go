package openssh

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"

	"pim-ssh/broker/protocol/hostaddr"
)

// hostEntry is what the user's own ssh_config and options say about a destination.
type hostEntry struct {
	typed                         string   // the host as the user typed it, without a port
	names                         []string // names to look up among the enrolled hosts, in order
	hostName, port, user          string   // hostName and port are "" unless the user sets them
	hasKnownHostsCommand          bool
	hasProxyJump, hasProxyCommand bool
}

func hostEntryOf(ctx context.Context, asked string, options []string) hostEntry {
	entry := hostEntry{typed: hostaddr.WithoutPort(asked), names: []string{asked}}
	// Strip leading dashes so that ssh cannot take the name for an option. Errors are left for the real ssh run to
	// report.
	settings, _ := askSSH(ctx, append([]string{strings.TrimLeft(entry.typed, "-")}, options...)...)
	entry.hasKnownHostsCommand = settings["knownhostscommand"] != nil
	entry.hasProxyJump = settings["proxyjump"] != nil
	entry.hasProxyCommand = settings["proxycommand"] != nil
	entry.user = settings.first("user")

	address := hostaddr.Canonical("[" + settings.first("hostname") + "]:" + settings.first("port"))
	entry.hostName, entry.port = hostaddr.Split(address)
	if strings.EqualFold(entry.hostName, entry.typed) {
		entry.hostName = ""
	}

	if address != "" && address != asked {
		entry.names = append(entry.names, address)
	}
	// entry.names now holds the name that the user typed, and then the address from ssh_config. If ssh_config sets a
	// HostName, try that address first, as plain ssh does. Do not do so if it also sets a port, because the address may
	// then be just a tunnel, such as localhost:2222.
	if entry.hostName != "" && entry.port == "" {
		slices.Reverse(entry.names)
	}
	return entry
}

// account returns the User that ssh_config sets specifically for this host. It returns "" if the host only gets the
// default User, so that the caller takes the account from the grant instead.
func (e hostEntry) account(ctx context.Context, options []string) string {
	if e.user == hostEntryOf(ctx, probeHost, options).user {
		return ""
	}
	return e.user
}

// ResolveDestination resolves a destination, such as an ssh alias, to HOST:PORT using the user's own ssh_config. It also reports
// whether ssh would connect through a ProxyJump or ProxyCommand. If the destination includes a port, that overrides the
// Port setting in ssh_config.
func ResolveDestination(ctx context.Context, destination string) (address string, isProxied bool) {
	host, port := hostaddr.Split(destination)
	entry := hostEntryOf(ctx, host, nil)
	if !entry.hasProxyCommand { // with a ProxyCommand, HostName need not be a real address
		host = cmp.Or(entry.hostName, host)
	}
	return net.JoinHostPort(host, cmp.Or(port, entry.port, DefaultPort)), entry.hasProxyJump || entry.hasProxyCommand
}
