package hosts

import (
	"context"
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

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
			env.Term.Warn("%s have the same address %s, so ssh can reach only one of them; correct the address, or, "+
				"for a machine that no longer exists, run: pim-ssh host remove NAME", cli.List(names), address)
		}
	}
}

// conflictingHosts returns, for a warning, at least the enrolled hosts that have the name or an address of some tokens. It
// verifies nothing, and returns none if brokers fail.
func conflictingHosts(ctx context.Context, c *cli.Connection, tokens ...statement.HostToken) []api.HostView {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil
	}
	var filter api.HostFilter
	for _, token := range tokens {
		filter.AnswersTo = append(append(filter.AnswersTo, string(token.Name)), token.Addresses...)
	}
	return shownHosts(ctx, brokers, filter)
}

// shownHosts returns at least the hosts that match a filter, unverified, and none if brokers fail.
func shownHosts(ctx context.Context, brokers *api.Client, filter api.HostFilter) []api.HostView {
	found, err := brokers.SearchHosts(ctx, api.HostSearch{Filter: filter})
	if !errors.Is(err, api.ErrCannotSearch) {
		return found.Hosts
	}
	all, _ := brokers.Hosts(ctx)
	return all.Hosts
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

// warnOfListedAddresses names the addresses that listed hosts share with any host that was fetched.
func warnOfListedAddresses(env *cli.Env, enrolled, listed []Host) {
	addressesOf(enrolled).warnOfShared(env, addressesOf(listed))
}

func addressesOf(hosts []Host) addressBook {
	book := addressBook{}
	for _, host := range hosts {
		if host.Pool == "" { // ssh knows a host of a pool by its name only
			book.add(host.Name, host.Addresses)
		}
	}
	return book
}
