package sshd

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/units"
)

// Addresses returns where this machine's sshds listen, sorted. While their socket unit is active, systemd listens for
// them.
func Addresses(ctx context.Context, ssh configfiles.SSH) ([]netip.AddrPort, error) {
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
	unit, err := units.Properties(ctx, ssh.Socket)
	if err != nil || unit["ActiveState"] == "active" { // if systemd does not answer, the socket may be active
		holders = append(holders, systemdProcess)
	}
	return heldBy(sockets, holders...), nil
}

const systemdProcess = "/proc/1"

// heldBy returns the sorted addresses of the sockets that the processes have open. Each process is given as its
// directory in /proc.
func heldBy(sockets []socket, processes ...string) []netip.AddrPort {
	open := map[string]bool{}
	for _, dir := range processes {
		files, _ := os.ReadDir(dir + "/fd") // the process may have exited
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

// Listeners tells cheaply whether the running SSH servers changed. The zero value is ready.
type Listeners struct {
	sockets []socket // the listening sockets when servers were last searched
	servers []string
	askedAt time.Time
}

// sameMoment is how long the list of sockets is cached, because two loops call Describe at each tick.
const sameMoment = 20 * time.Millisecond

// Describe returns a summary that changes whenever the running SSH servers do. It has the options and listening
// addresses of each server that runs as root, and the addresses at which systemd listens. It searches /proc again only
// if the set of listening sockets has changed.
func (s *Listeners) Describe() []string {
	if time.Since(s.askedAt) < sameMoment {
		return s.servers
	}

	s.askedAt = time.Now()
	sockets, unknown := listening()
	if slices.Equal(sockets, s.sockets) && s.servers != nil {
		return s.servers
	}

	found, others, err := runningServers()
	servers := []string{fmt.Sprint(unknown, err, heldBy(sockets, systemdProcess))}
	for _, server := range found {
		servers = append(servers, fmt.Sprint(configOptions(server.words), heldBy(sockets, server.dir)))
	}
	for _, p := range others {
		servers = append(servers, p.Name)
	}

	slices.Sort(servers)
	s.sockets = sockets
	s.servers = slices.Compact(servers)
	return s.servers
}
