// Package addrlimit computes the limits that brokers and the mobile approval server apply to each client IP address.
//
// An IPv6 /64 may be a data centre with thousands of hosts, or one machine that keeps changing its address. So each
// address has its own limit, and the addresses of one /64 also share a larger one. Callers do the counting.
package addrlimit

import "net/netip"

// NetworkFactor sets the limit for a whole IPv6 /64, as a multiple of the limit for one address. The factor is large
// enough for all of a broker's hosts to connect from the same /64.
const NetworkFactor = 10

// Share is a limit that all clients in one range of IP addresses share.
type Share struct {
	Prefix netip.Prefix
	Limit  int
}

// Address returns the IP address from a string of the form IP:PORT. For any other string it returns the zero address,
// so all such clients share one limit.
func Address(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote)
	return at.Addr()
}

// Network returns the /64 of an IPv6 address, and false for any other address.
func Network(address netip.Addr) (netip.Prefix, bool) {
	network, _ := address.Unmap().Prefix(64)
	return network, network.IsValid()
}

// Shares returns the limits that apply to a client: first the limit for its address and then, for IPv6, the limit for
// its /64.
//
// The total argument is the limit for all clients together. One /64 gets at most seven eighths of it, so that some is
// always left for others. A rate limit has no total, so pass math.MaxInt.
func Shares(address netip.Addr, perAddress, total int) []Share {
	address = address.Unmap()
	shares := []Share{{netip.PrefixFrom(address, address.BitLen()), perAddress}}
	if network, ok := Network(address); ok {
		shares = append(shares, Share{network, min(NetworkFactor*perAddress, total-max(1, total/8))})
	}
	return shares
}
