// Package addrlimit is the rule by which brokers and the mobile approval server apply a limit to IP addresses.
//
// An IPv6 /64 may be a data centre with thousands of hosts, or one machine that uses a new address for every request.
// So each address has its own limit, and the addresses of one /64 also share a larger one. Callers do the counting.
package addrlimit

import "net/netip"

// NetworkFactor is how many times the limit of one address a whole IPv6 /64 may use. It is large enough that all the
// hosts connected to a broker can be in one /64.
const NetworkFactor = 10

// Share is the limit for all callers within a prefix.
type Share struct {
	Prefix netip.Prefix
	Limit  int
}

// Address returns the IP address in HOST:PORT. Callers without one get the zero address, and share its limit.
func Address(remote string) netip.Addr {
	at, _ := netip.ParseAddrPort(remote)
	return at.Addr()
}

// Network returns the /64 of an IPv6 address, and false for any other address.
func Network(address netip.Addr) (netip.Prefix, bool) {
	network, _ := address.Unmap().Prefix(64)
	return network, network.IsValid()
}

// Shares returns the limits that apply to a caller: first the limit for its address and then, for IPv6, the limit for
// its /64. A /64 gets at most seven eighths of the total, so that other callers always have room. When limiting a rate,
// there is no total, so pass math.MaxInt.
func Shares(address netip.Addr, perAddress, total int) []Share {
	address = address.Unmap()
	shares := []Share{{netip.PrefixFrom(address, address.BitLen()), perAddress}}
	if network, ok := Network(address); ok {
		shares = append(shares, Share{network, min(NetworkFactor*perAddress, total-max(1, total/8))})
	}
	return shares
}
