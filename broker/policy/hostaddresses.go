package policy

import (
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// AddressesOf returns a host's SSH addresses from the policy. If the policy does not list the host, it returns the
// given addresses, which come from the host's enrolment token.
func (d *Document) AddressesOf(name statement.HostName, enrolled []string) []string {
	if addresses, isListed := d.HostAddresses[name]; isListed {
		return addresses
	}
	return enrolled
}

// PoolOfAddress returns the pool whose name pattern matches the host part of an address such as "web-1:2222".
func (d *Document) PoolOfAddress(address string) (statement.PoolName, bool) {
	host, _, _ := strings.Cut(strings.TrimPrefix(address, "["), ":")
	return d.PoolOf(strings.TrimRight(host, ".]"))
}

func (c *checker) checkHostAddresses() {
	for _, name := range slices.Sorted(maps.Keys(c.doc.HostAddresses)) {
		path := at("host_addresses", string(name))
		addresses := c.doc.HostAddresses[name]
		c.checkVersion(path, 7)
		if _, err := statement.ParseHostName(string(name)); err != nil {
			c.report(path, "%v", err)
		}
		if err := statement.CheckAddresses(addresses); err != nil {
			c.report(path, "%v", err)
		}
		for _, address := range append([]string{string(name)}, addresses...) {
			if pool, inPool := c.doc.PoolOfAddress(address); inPool {
				c.report(path, "%s is a name of pool %s, whose hosts report their own addresses", address, pool)
			}
		}
	}
}
