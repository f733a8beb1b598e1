package client

import (
	"net/netip"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
)

// This file keeps a host from claiming another host's SSH host key. Hosts do not have to prove that they hold the keys
// that they report, and a pool host also chooses its own address. So a pool host web-1 could report the key and address
// of db1, and "ssh web-1" would then connect to db1.
//
// When two hosts claim the same key, only the earlier claim is accepted. If the order is uncertain, no pool host keeps
// the key. As an exception, two pool hosts with no address in common may share a key, because their image may contain a
// host key by mistake.

// keyClaims records which hosts claim which SSH host keys.
type keyClaims struct {
	known, before hostsByName
	byKey         map[statement.Key][]statement.HostName
	// enrolled is when each host first enrolled, according to the broker. It helps to decide which host claimed a key
	// first. A broker gains nothing by lying about it, because the broker could simply hide the other host.
	enrolled map[statement.HostName]statement.Time
}

// ignoreCopiedKeys handles hosts that claim another host's SSH host key. A pool host that may have copied a key is
// deleted from m.known. A non-pool host that reports a pool host's key stays, but that report is ignored, so the host
// keeps its previous keys.
func (m *hostMerge) ignoreCopiedKeys() {
	known := m.known
	claims := keyClaims{known, m.before, map[statement.Key][]statement.HostName{}, map[statement.HostName]statement.Time{}}
	for _, view := range m.shown.Hosts.Hosts {
		claims.enrolled[view.Name] = view.EnrolledAt
	}
	names := slices.DeleteFunc(lists.SortedKeys(known), func(name statement.HostName) bool { return known[name].removal != nil })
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

// victimOf returns the name of a pool host whose SSH host key h appears to have copied, because the pool host claimed
// the key first. It returns "" if there is no such host.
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

// rivalOf returns the name of a host whose SSH host key the pool host h may have copied, or "" if there is none. With a
// copied key, ssh could connect to that other host and mistake it for h.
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

// wasFirst reports whether the pool host h claimed an SSH host key before the other host did.
//
// If the answer depends on timestamps, h can win only with a key from its enrolment. Brokers accept backdated reports,
// so h could have lied about the date of a key that it reported later.
func (k keyClaims) wasFirst(h, other Host, key statement.Key) bool {
	isReported := !slices.Contains(other.Enrolment.HostKeys, key)
	if other.Token.Pool == "" && (!isReported || shareAddress(h, other)) {
		return false
	}
	if isKnown := k.wasKnown(h, key); isKnown != k.wasKnown(other, key) {
		return isKnown
	}
	// The zero address stands for a DNS name. That name may resolve to h's address, so assume that the two hosts share
	// an address.
	if other.Token.Pool == "" && slices.Contains(ipsOf(other), netip.Addr{}) {
		return false
	}

	since := k.enrolled[other.Token.Name]
	if isReported {
		report, _ := other.Report(other.report, statement.HostKeysChanged) // withKeys has already verified the report
		since = report.Created
	}
	return slices.Contains(h.Enrolment.HostKeys, key) && h.Enrolment.Created < since
}

// wasKnown reports whether the client already knew that h has this key. A pool host must also have the same addresses
// as before.
func (k keyClaims) wasKnown(h Host, key statement.Key) bool {
	older := k.before[h.Token.Name]
	return older.removal == nil && slices.Contains(older.Keys, key) && (h.Token.Pool == "" || slices.Equal(ipsOf(older), ipsOf(h)))
}

func shareAddress(a, b Host) bool {
	ips := ipsOf(b)
	return slices.ContainsFunc(ipsOf(a), func(ip netip.Addr) bool { return slices.Contains(ips, ip) })
}

// ipsOf returns a host's IP addresses. A DNS name yields the zero address. Pool hosts never have DNS names.
func ipsOf(h Host) (ips []netip.Addr) {
	if len(h.Token.Addresses) == 0 { // without addresses, ssh resolves the host's name in DNS
		return []netip.Addr{{}}
	}
	for _, address := range h.Token.Addresses {
		ip, _ := netip.ParseAddr(hostaddr.WithoutPort(address))
		ips = append(ips, ip.Unmap())
	}
	return ips
}
