package client

import (
	"maps"
	"net/netip"
	"slices"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
)

// No host proves that it holds the ssh host keys that it claims, and a host of a pool also chooses its own address. With
// the key and address of another host, it could make ssh connect to that host under its own name. So of two such claims
// only the earlier one counts. If the order is not certain, no host of a pool keeps the key.
//
// Two hosts of pools may share a key if they share no address, because an image may contain one by mistake.

// keyClaims is which hosts claim which ssh host keys.
type keyClaims struct {
	known, before hostsByName
	byKey         map[statement.Key][]statement.HostName
	// enrolled is when each host first enrolled. That is unverified, but a broker could as well hide the other host.
	enrolled map[statement.HostName]statement.Time
}

// ignoreCopiedKeys undoes the reports in which hosts that an operator enrolled claim the key of a pool's host, and
// forgets the hosts of pools that may have copied a key.
func (m *hostMerge) ignoreCopiedKeys() {
	known := m.known
	claims := keyClaims{known, m.before, map[statement.Key][]statement.HostName{}, map[statement.HostName]statement.Time{}}
	for _, view := range m.shown.Hosts.Hosts {
		claims.enrolled[view.Name] = view.EnrolledAt
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(name statement.HostName) bool { return known[name].removal != nil })
	for _, name := range names {
		for _, key := range known[name].Keys {
			claims.byKey[key] = append(claims.byKey[key], name)
		}
	}
	for _, name := range names {
		if h := known[name]; h.Token.Pool == "" {
			if owner := claims.victimOf(h); owner != "" {
				m.reject("ignoring new ssh host keys of %s: it claims the ssh host key of %s; tell an operator", name, owner)
				known[name] = claims.withoutReport(h)
			}
		}
	}
	var doubted []statement.HostName
	for _, name := range names {
		if h := known[name]; h.Token.Pool != "" {
			if rival := claims.rivalOf(h); rival != "" {
				m.reject("ignoring host %s: it claims the ssh host key of %s, so ssh could connect to the wrong "+
					"machine; ask an operator to give it new host keys or to remove it", name, rival)
				doubted = append(doubted, name)
			}
		}
	}
	for _, name := range doubted {
		delete(known, name)
	}
}

// victimOf returns a host of a pool that had one of a host's keys first; "" if there is none.
func (k keyClaims) victimOf(h Host) statement.HostName {
	for _, key := range h.Keys {
		for _, name := range k.byKey[key] {
			if other := k.known[name]; other.Token.Pool != "" && k.wasFirst(other, h, key) {
				return name
			}
		}
	}
	return ""
}

// withoutReport returns a host with the keys that it had before its newest report.
func (k keyClaims) withoutReport(h Host) Host {
	if older := k.before[h.Token.Name]; older.isSameMachine(h) && k.victimOf(older) == "" {
		return older
	}
	h.Keys = h.Enrolment.HostKeys
	h.report = nil
	h.sequence = 0
	return h
}

// rivalOf returns a host that ssh might reach instead of a pool's host; "" if there is none.
func (k keyClaims) rivalOf(h Host) statement.HostName {
	for _, key := range h.Keys {
		for _, name := range k.byKey[key] {
			other := k.known[name]
			if name != h.Token.Name && (other.Token.Pool == "" || shareAddress(h, other)) && slices.Contains(other.Keys, key) &&
				!k.wasFirst(h, other, key) {
				return name
			}
		}
	}
	return ""
}

// wasFirst reports whether a pool's host claimed a key before another host did. Only the time of its enrolment counts
// for that, because brokers also accept a report that is backdated.
func (k keyClaims) wasFirst(h, other Host, key statement.Key) bool {
	isReported := !slices.Contains(other.Enrolment.HostKeys, key)
	if other.Token.Pool == "" && (!isReported || shareAddress(h, other)) {
		return false
	}
	if isKnown := k.wasKnown(h, key); isKnown != k.wasKnown(other, key) {
		return isKnown
	}
	if other.Token.Pool == "" && slices.Contains(ipsOf(other), netip.Addr{}) { // its DNS name may lead to the same address
		return false
	}
	since := k.enrolled[other.Token.Name]
	if isReported {
		report, _ := other.Report(other.report, statement.HostKeysChanged) // withKeys has verified it
		since = report.Created
	}
	return slices.Contains(h.Enrolment.HostKeys, key) && h.Enrolment.Created < since
}

// wasKnown reports whether the client already knew a host with a key, and a pool's host at the same addresses.
func (k keyClaims) wasKnown(h Host, key statement.Key) bool {
	older := k.before[h.Token.Name]
	return older.removal == nil && slices.Contains(older.Keys, key) && (h.Token.Pool == "" || slices.Equal(ipsOf(older), ipsOf(h)))
}

func shareAddress(a, b Host) bool {
	ips := ipsOf(b)
	return slices.ContainsFunc(ipsOf(a), func(ip netip.Addr) bool { return slices.Contains(ips, ip) })
}

// ipsOf returns a host's addresses without their ports. A DNS name gives the zero address; a pool's host has none.
func ipsOf(h Host) (ips []netip.Addr) {
	if len(h.Token.Addresses) == 0 { // ssh looks its name up
		return []netip.Addr{{}}
	}
	for _, address := range h.Token.Addresses {
		ip, _ := netip.ParseAddr(hostaddr.WithoutPort(address))
		ips = append(ips, ip.Unmap())
	}
	return ips
}
