package enforce

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
)

// SSHDAddresses returns where this machine's sshds listen, sorted. While ssh.socket is active, systemd listens for
// them.
func SSHDAddresses(ctx context.Context) ([]netip.AddrPort, error) {
	sockets, err := listening()
	if err != nil {
		return nil, err
	}
	servers, _, err := runningServers()
	if err != nil {
		return nil, err
	}
	var holders []string
	for _, server := range servers {
		holders = append(holders, server.dir)
	}
	unit, err := UnitProperties(ctx, "ssh.socket")
	if err != nil || unit["ActiveState"] == "active" { // if systemd does not answer, the socket may be active
		holders = append(holders, systemdProcess)
	}
	return heldBy(sockets, holders...), nil
}

const systemdProcess = "/proc/1"

// heldBy returns the addresses of the sockets that these processes have open, sorted. A process is its directory in
// /proc.
func heldBy(sockets []socket, processes ...string) []netip.AddrPort {
	open := map[string]bool{}
	for _, dir := range processes {
		files, _ := os.ReadDir(dir + "/fd") // it may have ended
		for _, file := range files {
			target, _ := os.Readlink(dir + "/fd/" + file.Name())
			open[target] = true
		}
	}
	var held []netip.AddrPort
	for _, s := range sockets {
		if open[fmt.Sprintf("socket:[%d]", s.inode)] {
			held = append(held, s.at)
		}
	}
	slices.SortFunc(held, netip.AddrPort.Compare)
	return slices.Compact(held)
}
