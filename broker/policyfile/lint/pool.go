package lint

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

// pools warns of pools that admit more hosts, or give them more access, than the stewards probably intended.
func (l *linter) pools() {
	for _, name := range lists.SortedKeys(l.doc.Pools) {
		pool := l.doc.Pools[name]
		path := []string{"pools", string(name)}
		for _, network := range pool.Networks {
			if strings.HasSuffix(network, "/0") {
				l.warn(below(path, "networks", network), "matches every address: an attacker who steals the pool's "+
					"credential can enrol a host from anywhere and direct ssh to it")
			}
		}
		for _, role := range lists.SortedKeys(l.doc.Roles) {
			l.poolAndRole(path, pool, string(role), l.doc.Roles[role])
		}
	}
}

func (l *linter) poolAndRole(path []string, pool policy.Pool, name string, role policy.Role) {
	for _, host := range role.Hosts.Names {
		if pool.Names.Matches(string(host)) {
			l.warn(below(path, "names"), "matches %s, which role %s lists by name: any machine in the pool could "+
				"claim to be that host", host, name)
		}
	}
	if pool.By != "" && slices.Contains(role.Eligible, policy.Name(pool.By)) {
		l.warn(below(path, "by"), "%s is eligible for role %s, so every host in the pool can request it", pool.By, name)
	}
}
