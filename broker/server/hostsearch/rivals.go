package hostsearch

import (
	"net/netip"
	"slices"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// claim is a name or SSH host key that a pool host must not share with another host. broker/client/hostkeys.go has the
// rules.
type claim struct {
	inPool bool // whether the claiming host belongs to a pool
	name   string
	key    statement.Key
	at     netip.Addr // two pool hosts with the same key conflict only if they have the same address
}

// eachClaim calls do() for each name or key that a host claims, together with the claim that would conflict with it.
func eachClaim(host *fsm.EnrolledHost, do func(own, rival claim)) {
	inPool := host.Pool != ""
	for _, key := range host.HostKeys {
		do(claim{inPool: inPool, key: key}, claim{inPool: !inPool, key: key})
	}
	if inPool {
		do(claim{inPool: true, name: string(host.Name)}, claim{name: string(host.Name)})
	}

	for _, address := range host.Addresses {
		_, bare := hostaddr.Spellings(address)
		if !inPool {
			do(claim{name: bare}, claim{inPool: true, name: bare})
		} else if ip, err := netip.ParseAddr(bare); err == nil {
			for _, key := range host.HostKeys {
				same := claim{inPool: true, key: key, at: ip.Unmap()}
				do(same, same)
			}
		}
	}
}

// maxRivalRounds bounds the work that hosts can cause with a chain of copied keys.
const maxRivalRounds = 4

// rivalsOf returns the other hosts whose claims conflict with those of the given hosts, directly or through another
// rival.
func (f Fleet) rivalsOf(hosts []*fsm.EnrolledHost) (rivals []*fsm.EnrolledHost) {
	// No pool can dispute the name or the keys with which an operator enrolled a host.
	if len(f.doc.Pools) == 0 || !slices.ContainsFunc(hosts, func(h *fsm.EnrolledHost) bool { return h.Pool != "" || h.Rekeyed != nil }) {
		return nil
	}

	listed := map[*fsm.EnrolledHost]bool{}
	for round := 0; round < maxRivalRounds && len(hosts) > 0; round++ {
		conflicts := map[claim]bool{}
		for _, host := range hosts {
			listed[host] = true
			eachClaim(host, func(_, rival claim) { conflicts[rival] = true })
		}

		hosts = nil
		for host := range f.hosts.All() {
			isRival := false
			eachClaim(host, func(own, _ claim) { isRival = isRival || conflicts[own] })
			if isRival && !listed[host] {
				hosts = append(hosts, host)
			}
		}
		rivals = append(rivals, hosts...)
	}
	return rivals
}
