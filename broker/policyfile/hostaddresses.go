package policyfile

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
)

func (r *reader) hostAddresses(n *node) map[statement.HostName][]string {
	byHost := map[statement.HostName][]string{}
	r.eachKey(n, "host_addresses", func(e yamlfile.Pair) {
		byHost[statement.HostName(e.Key)] = r.textList(e.Value, "a host's addresses", hostaddr.Parse)
	})
	return byHost
}

// SetHostAddresses replaces a host's entry in host_addresses. Without addresses it removes the entry.
func (e *Editor) SetHostAddresses(current *policy.Document, name statement.HostName, addresses []string) {
	// If the file has no host_addresses section, first copy in the current addresses of all hosts. Such a file inherits
	// the addresses from the current revision (see File.Inherit), but stops doing so once it has the section. The other
	// hosts would then lose their addresses.
	if e.find("host_addresses") == nil {
		for _, host := range lists.SortedKeys(current.HostAddresses) {
			e.Set(flowList(signed, current.HostAddresses[host]), "host_addresses", string(host))
		}
	}
	if len(addresses) == 0 {
		e.Remove("host_addresses", string(name))
		return
	}
	e.Set(flowList(signed, addresses), "host_addresses", string(name))
}

func (c *changes) hostAddresses() {
	enrolled := []string{"the address it enrolled with"}
	for _, name := range lists.KeysOfBoth(c.old.HostAddresses, c.new.HostAddresses) {
		before := list(c.old.AddressesOf(name, enrolled))
		after := list(c.new.AddressesOf(name, enrolled))
		if before != after {
			c.add("host %s is reached at %s, instead of %s", name, after, before)
		}
	}
}
