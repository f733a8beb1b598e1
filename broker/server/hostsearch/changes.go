package hostsearch

import (
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// Version returns a hash that identifies the complete list of enrolled and removed hosts, or zero for a large fleet.
func (f Fleet) Version() statement.Hash {
	if f.hosts.Len() > api.SmallFleet {
		return statement.Hash{}
	}
	var all api.Hosts
	for host := range f.hosts.All() {
		all.Hosts = append(all.Hosts, api.HostView{Enrolment: host.Enrolment, Rekeyed: host.Rekeyed})
	}
	for former := range f.removed {
		all.Removed = append(all.Removed, former.Removal)
	}
	return all.Version()
}

// changed names the hosts that have changed since a client's last search.
func (f Fleet) changed(search api.HostSearch) (names []statement.HostName) {
	for former := range f.removed {
		if former.Index >= search.Since {
			names = append(names, former.Name)
		}
	}
	for host := range f.hosts.All() {
		if host.LastRekey() >= search.Since || (search.Added && host.Pool == "" && host.Index >= search.Since) {
			names = append(names, host.Name)
		}
	}
	return names
}
