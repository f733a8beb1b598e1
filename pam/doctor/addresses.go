package doctor

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/pam/finding"
)

// OwnAddresses returns the IP addresses of this machine's network interfaces, best first. Loopback and dummy interfaces
// come last, because an address there may be a load balancer's, and not specific to this machine.
func OwnAddresses() []netip.Addr {
	interfaces, _ := net.Interfaces() // callers treat a failure like a network that is down
	var own, last []netip.Addr
	for _, device := range interfaces {
		networks, _ := device.Addrs()
		for _, network := range networks {
			switch prefix, err := netip.ParsePrefix(network.String()); {
			case err != nil:
			case device.Flags&(net.FlagMulticast|net.FlagPointToPoint) == 0:
				last = append(last, prefix.Addr())
			default:
				own = append(own, prefix.Addr())
			}
		}
	}
	return append(own, last...)
}

func checkOwnAddresses(_ context.Context, p HostState) []Finding {
	return CheckAddresses(p, OwnAddresses())
}

// CheckAddresses finds addresses that are listed for this host, but that the machine has lost. It ignores addresses
// that the machine never had, because those may work through NAT. The machine's past addresses are saved in a file in
// p.AgentDir.
func CheckAddresses(p HostState, own []netip.Addr) []Finding {
	if p.Unread != nil {
		return nil
	}
	// Skip hosts in a pool, whose listed address is updated automatically when they renew their enrolment token.
	if _, inPool := p.Chain.Current().PoolOf(string(p.Host.Name)); inPool {
		return nil
	}

	path := filepath.Join(p.AgentDir, "own-addresses")
	seen, _ := os.ReadFile(path) // the file is missing before the first check
	var stale []string
	command := "pim-ssh host address " + string(p.Host.Name)
	for _, address := range p.Chain.Current().AddressesOf(p.Host.Name, p.Addresses) {
		host, _ := hostaddr.Split(address)
		ip, _ := netip.ParseAddr(host) // a host name parses as the zero address
		isOwn := slices.Contains(own, ip)
		wasOwn := slices.Contains(strings.Fields(string(seen)), host)
		successor := slices.IndexFunc(own, func(other netip.Addr) bool {
			return other.Is4() == ip.Is4() && other.IsGlobalUnicast() == ip.IsGlobalUnicast()
		})
		switch {
		case isOwn && !wasOwn:
			seen = append(seen, host+"\n"...)
			_ = atomicfile.Write(path, seen, 0o600) // on error, the next check tries again
		case wasOwn && !isOwn && successor >= 0: // if there is no replacement address, the network is down, as during a boot
			stale = append(stale, address)
			address = strings.Replace(address, host, own[successor].String(), 1)
		}
		if strings.HasPrefix(address, "[") {
			address = "'" + address + "'"
		}
		command += " " + address
	}

	where := strings.Join(stale, ",")
	f := finding.New(finding.AddressStale, where, "this host is listed with the address "+where+", which it no longer has",
		"ask a steward: "+command)
	if len(stale) == 0 || p.host().Accepts(f) {
		return nil
	}
	f.Fails = finding.Parts(finding.Logins)
	return []Finding{f}
}
