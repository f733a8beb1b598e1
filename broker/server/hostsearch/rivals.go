package hostsearch

import (
	"net/netip"
	"slices"

	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// claim records that a host uses a name or an SSH host key. Claims are compared to find pool hosts that use the same
// name or key as another host. The rules for such conflicts are in broker/client/hostkeys.go.
type claim struct {
	inPool bool // whether the host that uses this name or key belongs to a pool
	name   string
	key    statement.Key
	// at is the host's IP address, and is set only in claims that compare two pool hosts. Two pool hosts may have the
	// same key. They conflict only if they have the same key and the same address.
	at netip.Addr
}

// eachClaim calls do(own, rival) for each name and SSH host key that a host uses. The "own" claim describes this host's
// use. Another host conflicts with this host if one of its own claims equals "rival".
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
	// Skip the search unless one of the hosts could lose a conflict. Only pool hosts can, and hosts that changed their
	// SSH host keys after enrolling. A name or key that an operator enrolled always takes precedence over a pool
	// host's.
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
