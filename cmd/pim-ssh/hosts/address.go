package hosts

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Find returns the host that ssh means by a name or an address. A name counts before an address. Of several hosts with
// one address it returns the newest, because an address passes from a dead machine to a new one.
func Find(hosts map[statement.HostName]client.Host, asked string) (client.Host, error) {
	normal := hostaddr.Normalize(asked)
	if host, named := hosts[statement.HostName(normal)]; named {
		return host, nil
	}
	newestFirst := slices.SortedFunc(maps.Values(hosts), func(a, b client.Host) int {
		return cmp.Or(cmp.Compare(b.Token.Created, a.Token.Created), cmp.Compare(a.Token.Name, b.Token.Name))
	})
	hasAddress := func(host client.Host) bool {
		return slices.ContainsFunc(host.Token.Addresses,
			func(address string) bool { return hostaddr.Normalize(address) == normal })
	}
	answers := func(host client.Host) bool { return host.AnswersTo(asked) } // also on another port
	for _, fits := range []func(client.Host) bool{hasAddress, answers} {
		if at := slices.IndexFunc(newestFirst, fits); at >= 0 {
			return newestFirst[at], nil
		}
	}
	return client.Host{}, cli.Missing("pim-ssh roles", "no host %s is enrolled%s", asked,
		cli.DidYouMean(asked, cli.Strings(slices.Sorted(maps.Keys(hosts)))))
}

// Address returns where ssh dials: the host's name when the token lists it, else the token's first address.
func Address(of client.Host) (host, port string) {
	if slices.Contains(of.Token.Addresses, string(of.Token.Name)) {
		return string(of.Token.Name), ""
	}
	return hostaddr.Split(of.Token.Addresses[0])
}

// addressBook has the hosts that are known by each address.
type addressBook map[string][]statement.HostName

func (b addressBook) add(name statement.HostName, addresses []string) {
	for _, address := range addresses {
		if address = hostaddr.Normalize(address); !slices.Contains(b[address], name) {
			b[address] = append(b[address], name)
		}
	}
}

// warnOfShared names each of the addresses that several hosts have.
func (b addressBook) warnOfShared(env *cli.Env, addresses addressBook) {
	for _, address := range slices.Sorted(maps.Keys(addresses)) {
		if names := b[address]; len(names) > 1 {
			env.Term.Warn("%s have the same address %s, and ssh reaches only one of them there; correct the address, or: pim-ssh host remove NAME", cli.List(names), address)
		}
	}
}

// shownHosts returns the enrolled hosts for a warning. So it takes the brokers' word, and goes on without it.
func shownHosts(ctx context.Context, c *cli.Connection) []api.HostView {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil
	}
	shown, _ := brokers.Hosts(ctx)
	return shown.Hosts
}

// warnOfSharedAddresses names the addresses that new tokens share with each other or with enrolled hosts.
func warnOfSharedAddresses(env *cli.Env, enrolled []api.HostView, tokens ...statement.HostToken) {
	all, added := addressBook{}, addressBook{}
	for _, host := range enrolled {
		all.add(host.Name, host.Addresses)
	}
	for _, token := range tokens {
		all.add(token.Name, token.Addresses)
		added.add(token.Name, token.Addresses)
	}
	all.warnOfShared(env, added)
}

// warnOfListedAddresses names the addresses that enrolled hosts share.
func warnOfListedAddresses(env *cli.Env, listed []Host) {
	all := addressBook{}
	for _, host := range listed {
		all.add(host.Name, host.Addresses)
	}
	all.warnOfShared(env, all)
}
