package hosts

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
)

var (
	// heading matches the usual titles of a column of hosts.
	heading = text.LazyRegexp(`^(server|host|machine|computer|node|instance|device|system|vm|dns|fqdn|ip)-?(name)?s?$`)

	// connectionLabel matches a label that was probably meant to tell ssh where to connect.
	connectionLabel = text.LazyRegexp(`^(ansible_(ssh_)?)?(host|hostname|fqdn|ip|address|port)=`)
)

// possibleMisreadings returns a warning for each word in a line of the host list that was probably not parsed as its
// author intended.
func possibleMisreadings(host tokenFlags, isFirst bool) (doubts []string) {
	if isFirst && heading().MatchString(host.name) {
		return []string{host.name + " is read as a host; if this line is a header, put # before it"}
	}
	for _, address := range host.addresses {
		if address != host.name && !strings.ContainsAny(address, ".:") {
			doubts = append(doubts, address+" is read as an address of "+host.name+"; a label is KEY=VALUE, without spaces")
		}
	}
	for _, label := range host.labels {
		if connectionLabel().MatchString(label) {
			doubts = append(doubts, label+" is read as a label; write an address by itself, as in 10.0.0.5:2222")
		}
	}
	return doubts
}

// warnOfUnusedLabels warns about labels that no role uses to select hosts. It is silent if roles use no labels at all,
// as in a new deployment.
func warnOfUnusedLabels(c *cli.Connection, ofHosts ...map[string]string) {
	used := map[string][]string{}
	use := func(labels map[string]string) {
		for key, value := range labels {
			used[key] = append(used[key], value)
		}
	}
	for _, role := range c.Policy().Roles {
		use(role.Hosts.Labels)
		for _, e := range slices.Concat(role.Dated, role.Active) {
			if e.Hosts != nil {
				use(e.Hosts.Labels)
			}
		}
	}

	unused := map[string]bool{}
	for _, labels := range ofHosts {
		for key, value := range labels {
			if used[key] == nil {
				unused[key] = true
			} else if !slices.Contains(used[key], value) {
				unused[key+"="+value] = true
			}
		}
	}

	if len(used) > 0 && len(unused) > 0 {
		c.Term.Warn("warning: no role uses these labels: %s; check their spelling",
			strings.Join(lists.SortedKeys(unused), ", "))
	}
}
