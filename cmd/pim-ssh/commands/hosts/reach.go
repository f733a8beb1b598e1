package hosts

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
)

// checkReachable checks that a host's new addresses accept connections, before they are signed. It skips the check if
// ssh reaches the host through a proxy.
func checkReachable(ctx context.Context, env *cli.Env, name statement.HostName, addresses []string) error {
	if _, isProxied := openssh.ResolveDestination(ctx, string(name)); isProxied {
		env.Term.Warn("%s is behind a proxy, so its address was not checked, and break-glass needs --via", name)
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, address := range addresses {
		host, port := hostaddr.Split(address)
		conn, err := env.Dial(ctx, "tcp", net.JoinHostPort(host, cmp.Or(port, "22")))
		if err != nil {
			return fmt.Errorf("cannot connect to %s: %w", address, err)
		}
		conn.Close()
	}
	return nil
}
