package expiry

import (
	"context"
	"errors"
	"fmt"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
)

// DHCPScope is the name prefix of the units that HandOverDHCPClient creates. The grant's stem, or "breakglass", follows
// the prefix.
const DHCPScope = "pim-dhcp-"

// HandOverDHCPClient moves a DHCP client's processes into a new systemd scope, so that they survive the end of the
// grant. pids must be sorted. origin becomes part of the scope's name: it is the grant's ID without "g-", or
// "breakglass".
func HandOverDHCPClient(ctx context.Context, pids []int, origin string) error {
	var members []uint32
	for _, pid := range pids {
		members = append(members, uint32(pid))
	}

	err := withSystemd(ctx, func(ctx context.Context, c *sd.Conn) error {
		return start(ctx, c, fmt.Sprint(DHCPScope, origin, "-", pids[0], ".scope"), []sd.Property{
			property("Description", "DHCP client that was started under a pim-ssh grant"),
			property("PIDs", members),
			// Keep systemd from stopping this scope early in a shutdown. ifdown stops the DHCP client later, once the
			// services that need the network have stopped.
			property("DefaultDependencies", false),
			property("CollectMode", "inactive-or-failed"),
		}, nil)
	})
	if refusal, is := errors.AsType[dbus.Error](err); is && refusal.Name == "org.freedesktop.systemd1.UnitExists" {
		return nil // another goroutine has just handed over the same client
	}
	return err
}
