package ssh

import (
	"cmp"
	"context"
	"net"

	"pim-ssh/broker/client/hostaddr"
)

// Route returns the address that the user's own ssh_config gives a destination, and whether ssh reaches it through a
// ProxyJump or ProxyCommand. A port in the destination overrides that of the configuration.
func Route(ctx context.Context, destination string) (address string, isProxied bool) {
	host, port := hostaddr.Split(destination)
	entry := hostEntryOf(ctx, host, nil)
	if !entry.hasProxyCommand { // with a ProxyCommand, HostName need not be a real address
		host = cmp.Or(entry.hostName, host)
	}
	return net.JoinHostPort(host, cmp.Or(port, entry.port, defaultPort)), entry.hasProxyJump || entry.hasProxyCommand
}
