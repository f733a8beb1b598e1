package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/sshd"
)

// listenWait is how long doctor waits for an sshd that does not listen, because it may be starting or reloading.
const listenWait = 2 * time.Second

// checkListening checks that an sshd listens at one of this host's listed addresses. It connects to
// nothing, because sshd would log each connection and could penalise its address.
func checkListening(ctx context.Context, p HostState) []Finding {
	if host := p.host(); len(host.Logins) == 0 && !host.OwnLogins && p.Chain.Current().Breakglass == nil {
		return nil
	}

	at, err := sshd.Addresses(ctx, p.Platform.SSH)
	pauses := backoff.Pauses{First: listenWait / 16, Max: listenWait}
	for pause := pauses.Next(); err == nil && len(at) == 0 && pause < listenWait; pause = pauses.Next() {
		if !backoff.Sleep(ctx, pause) {
			return nil
		}
		at, err = sshd.Addresses(ctx, p.Platform.SSH)
	}

	own := OwnAddresses()
	listed := p.Chain.Current().AddressesOf(p.Host.Name, p.Addresses)
	switch {
	case err != nil:
		return finding.CannotRead("/proc", err)
	case len(at) == 0:
		return []Finding{finding.New(finding.SSHDNotListening, "sshd", "sshd is not listening on this host, so "+
			"nobody can log in",
			fmt.Sprintf("systemctl start %s; for the cause: journalctl -u %[1]s", p.Platform.SSH.ShortName()))}
	case len(listed) == 0 || slices.ContainsFunc(listed, func(a string) bool { return reaches(a, at, own) }):
		return nil
	}

	known := strings.Join(listed, ",")
	f := finding.New(finding.SSHDPort, known,
		fmt.Sprintf("this host is listed with the address %s (port 22 by default), but sshd listens on %v", known, at),
		"configure sshd to listen on that address too, or ask a steward: pim-ssh host address "+string(p.Host.Name)+" HOST:PORT")
	if p.host().Accepts(f) {
		// host.yaml says that the mismatch is intended, for example because a gateway forwards the port. Accepted
		// findings are normally still shown to operators. This one gives nobody privileges, so drop it entirely.
		return nil
	}
	return []Finding{f}
}

// reaches reports whether a connection to address could arrive at one of the listening sockets. own lists this
// machine's IP addresses. If address is a host name or some other IP address, we cannot tell which interface it leads
// to, so any non-loopback socket with the right port counts.
func reaches(address string, listening []netip.AddrPort, own []netip.Addr) bool {
	host, port := hostaddr.Split(address)
	ip, _ := netip.ParseAddr(host) // a host name parses as the zero address
	return slices.ContainsFunc(listening, func(at netip.AddrPort) bool {
		switch {
		case strconv.Itoa(int(at.Port())) != cmp.Or(port, "22"):
			return false
		case at.Addr().IsUnspecified():
			return true
		case slices.Contains(own, ip):
			return at.Addr() == ip
		}
		return !at.Addr().IsLoopback() || host == "localhost"
	})
}
