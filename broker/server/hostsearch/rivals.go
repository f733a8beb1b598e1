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
	inPool bool // whether the host that uses this name or key belongs to a pool
	name   string
	key    statement.Key
	// At is the host's IP address. It is set only to compare two pool hosts, which may share a key unless they also
	// share an address.
	at netip.Addr
}

// eachClaim calls do() for each name and SSH host key that a host uses. The first argument is the host's own claim. The
// second is the claim that another host would have to make to conflict with it.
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

// maxRivalRounds limits how far rivalsOf follows indirect conflicts (A conflicts with B, B with C, and so on). Hosts
// could otherwise cause a lot of work by copying each other's SSH host keys.
const maxRivalRounds = 4

// rivalsOf returns the other hosts whose name or SSH host key conflicts with one of the given hosts. It also returns
// the hosts that conflict with those, and so on.
func (f Fleet) rivalsOf(hosts []*fsm.EnrolledHost) (rivals []*fsm.EnrolledHost) {
	// Conflicts matter only for pool hosts, and for hosts that changed their SSH host keys after enrolling. The name
	// and keys with which an operator enrolled a host always win over a pool host's.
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
