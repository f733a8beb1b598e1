package hosts

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func addressCommand(env *cli.Env) *cobra.Command {
	const example = "pim-ssh host address db1 10.0.0.7"
	flags := cli.EditFlags{FileIsOptional: true}
	var reset, allowUnreachable bool
	cmd := &cobra.Command{
		Use:   "address HOST [ADDRESS...]",
		Short: "change the addresses of a host",
		Long: "Replaces the addresses at which ssh reaches the host. Each is a name or an IP address, with an\n" +
			"optional :PORT. The change is a policy revision, which stewards sign. Grants continue.",
		Example:           "  " + example,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cli.CompleteFirst(env, cli.Hosts),
		RunE: func(cmd *cobra.Command, args []string) error {
			hasAddresses := len(args) > 1
			if len(args) == 0 || hasAddresses == reset {
				return cli.Usage(example, "name a host, and either its addresses or --reset")
			}
			name, err := statement.ParseHostName(args[0])
			if err != nil {
				return cli.Usage(example, "%v", err)
			}

			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			addresses, err := planMove(cmd.Context(), c, name, args[1:], allowUnreachable)
			if err != nil {
				return err
			}
			return policyedit.ProposeEdit(cmd.Context(), c, flags, func(e *policyfile.Editor, _ *policy.Document) error {
				e.SetHostAddresses(c.Policy(), name, addresses)
				return nil
			})
		},
	}

	cmd.Flags().BoolVar(&reset, "reset", false, "go back to the addresses that the host was enrolled with")
	cmd.Flags().BoolVar(&allowUnreachable, "allow-unreachable", false, "sign an address that this computer cannot connect to")
	flags.Add(cmd)
	return cmd
}

// planMove parses and checks the new addresses that the user typed for a host. It returns nil if there are none, as
// with --reset. The host then goes back to the addresses that it was enrolled with.
func planMove(ctx context.Context, c *cli.Connection, name statement.HostName, typed []string, allowUnreachable bool) ([]string, error) {
	enrolled, err := c.HostsNamed(ctx, name)
	if err != nil {
		return nil, err
	}
	host, isEnrolled := enrolled[name]
	if !isEnrolled && c.Policy().HostAddresses[name] == nil { // the policy may still list a removed host's addresses
		return nil, hostview.NoSuchHost(c, name)
	}

	addresses, err := parseAddresses(typed, host.Token.Addresses)
	if err != nil {
		return nil, cli.Usage("an address such as 10.0.0.7:2222", "%v", err)
	}

	wanted := statement.HostToken{Name: name, Addresses: addresses}
	if isEnrolled && addresses == nil {
		wanted.Addresses = summary.Body[statement.HostToken](host.Enrolment.Token).Addresses
	}
	warnOfSharedAddresses(c.Env, conflictingHosts(ctx, c, wanted), wanted)

	if allowUnreachable {
		return addresses, nil
	}
	if err := checkReachable(ctx, c.Env, name, wanted.Addresses); err != nil {
		return nil, cli.Invalid("if the address is right, add --allow-unreachable", "%v", err)
	}
	return addresses, nil
}

func parseAddresses(typed, listed []string) (addresses []string, err error) {
	for _, one := range typed {
		address, err := hostaddr.Parse(cli.KeepPort(one, listed))
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, address)
	}
	return lists.SortedSet(addresses), nil
}

// addressBook maps each address to the hosts that use it.
type addressBook map[string][]statement.HostName

func (b addressBook) add(name statement.HostName, addresses []string) {
	for _, address := range addresses {
		address = hostaddr.Normalize(address)
		b[address] = lists.AppendNew(b[address], name)
	}
}

// warnOfShared warns about each of the given addresses that several hosts in the address book share.
func (b addressBook) warnOfShared(env *cli.Env, addresses addressBook) {
	for _, address := range lists.SortedKeys(addresses) {
		if names := b[address]; len(names) > 1 {
			env.Term.Warn("%s have the same address %s, so ssh can reach only one of them; correct it with pim-ssh host "+
				"address, or, for a machine that no longer exists, run: pim-ssh host remove NAME", cli.List(names), address)
		}
	}
}

// conflictingHosts returns the enrolled hosts that share a name or an address with any of the tokens, and possibly
// other hosts too. The result is unverified, so use it only for warnings. It is empty if the brokers cannot be queried.
func conflictingHosts(ctx context.Context, c *cli.Connection, tokens ...statement.HostToken) []api.HostView {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil
	}
	var filter api.HostFilter
	for _, token := range tokens {
		filter.AnswersTo = append(append(filter.AnswersTo, string(token.Name)), token.Addresses...)
	}
	return hostview.SearchUnverified(ctx, brokers, filter)
}

// warnOfSharedAddresses warns about addresses that new tokens share with each other or with enrolled hosts.
func warnOfSharedAddresses(env *cli.Env, enrolled []api.HostView, tokens ...statement.HostToken) {
	all := addressBook{}
	added := addressBook{}
	for _, host := range enrolled {
		all.add(host.Name, host.Addresses)
	}
	for _, token := range tokens {
		all.add(token.Name, token.Addresses)
		added.add(token.Name, token.Addresses)
	}
	all.warnOfShared(env, added)
}

// warnOfListedAddresses warns if one of the hosts being listed shares an address with another enrolled host.
func warnOfListedAddresses(env *cli.Env, enrolled, listed []hostview.Host) {
	addressesOf(enrolled).warnOfShared(env, addressesOf(listed))
}

func addressesOf(hosts []hostview.Host) addressBook {
	book := addressBook{}
	for _, host := range hosts {
		if host.Pool == "" { // Skip pool hosts, which ssh identifies by name and not by address.
			book.add(host.Name, host.Addresses)
		}
	}
	return book
}
