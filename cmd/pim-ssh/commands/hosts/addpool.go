package hosts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// poolFlags holds the flags of host add --pool.
type poolFlags struct {
	cli.EditFlags
	name, names string
	networks    []string
	most        int
	newKey      bool
}

const (
	poolExample     = "pim-ssh host add --pool web --network 10.1.0.0/16 --label tier=web"
	defaultPoolSize = 100
)

func (f *poolFlags) declare(cmd *cobra.Command) {
	f.Add(cmd)
	set := cmd.Flags()
	set.StringVar(&f.name, "pool", "", "print a reusable join code for the pool with this `NAME`, and create the pool if it is new")
	set.StringSliceVar(&f.networks, "network", nil, "with --pool: a `NETWORK` that its hosts are in; can be repeated")
	set.StringVar(&f.names, "names", "", "with --pool: the `PATTERN` of its hosts' names (default: NAME-*)")
	set.IntVar(&f.most, "most", 0, "with --pool: the largest `NUMBER` of hosts (default: 100)")
	set.BoolVar(&f.newKey, "new-key", false, "replace an enrolled host's identity key; with --pool, add another provisioning key")
}

// addPool implements `pim-ssh host add --pool`. It proposes a policy revision that gives the pool a provisioning key,
// with which machines can enrol themselves. It then prints a join code that contains the key's secret.
//
// The secret is saved on this computer before the revision is proposed. Repeating the command therefore reuses the key,
// and just prints a new join code for the newest policy revision.
func addPool(ctx context.Context, env *cli.Env, flags addFlags) error {
	name, wanted, err := flags.wantedPool()
	if err != nil {
		return err
	}

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := checkPool(c.Policy(), name, wanted); err != nil {
		return err
	}
	warnOfUnusedLabels(c, wanted.Labels)

	line, err := poolSecret(ctx, c, name, flags.pool.newKey)
	if err != nil {
		return err
	}
	_, key := line.ProvisioningKey(c.Policy())

	if proposed, isProposed := proposedPool(ctx, c, line); isProposed && len(wanted.Networks) == 0 {
		wanted.Names = cmp.Or(wanted.Names, proposed.Names)
		wanted.Networks = proposed.Networks
		wanted.Most = cmp.Or(wanted.Most, proposed.Most)
		if len(wanted.Labels) == 0 {
			wanted.Labels = proposed.Labels
		}
	}

	_, wasListed := line.PoolIn(c.Policy())
	_, err = policyedit.Edit(ctx, c, flags.pool.EditFlags, func(e *policyfile.Editor, doc *policy.Document) error {
		return listPoolKey(e, doc, name, wanted, key)
	})
	if err != nil && !wasListed {
		return err
	}
	if err != nil {
		// Only warn about the failed edit. The pool's key was already in the policy, so the join code works anyway.
		env.Term.Warn("%s", err)
	}

	if _, isListed := line.PoolIn(c.Policy()); !isListed {
		env.Term.Info("to get the join code, run this when the revision is in effect:")
		next := "pim-ssh host add --pool " + string(name)
		return addedJSON{Name: string(name), State: "waiting", Next: next}.print(env)
	}

	c.LearnHosts(ctx) // update the ssh configuration with the pool's host names
	line.Pin = c.Chain().Ref().Hash
	line.Expires = c.Policy().Expires
	result := invited(c, string(name), line, false)

	pool := c.Policy().Pools[name]
	env.Term.Info("keep this join code secret: until you remove the key %s from the pool, anyone with it can enrol "+
		"hosts named %s from %s", key.Fingerprint(), pool.Names, cli.List(pool.Networks))
	env.Term.Info("repeat this command for a new join code before %s; install pim-ssh-host on each machine, and run this "+
		"there as root:", env.Time(line.Expires))
	return result.print(env)
}

// wantedPool returns the pool's name and the settings given on the command line. Other settings are left zero.
func (flags addFlags) wantedPool() (statement.PoolName, policy.Pool, error) {
	name, err := statement.ParsePoolName(flags.pool.name)
	if err != nil {
		return "", policy.Pool{}, cli.Usage(poolExample, "%v", err)
	}
	pool := policy.Pool{Names: policy.NamePattern(flags.pool.names), Most: flags.pool.most}

	for _, typed := range flags.pool.networks {
		network, err := netip.ParsePrefix(typed)
		if err != nil {
			return "", policy.Pool{}, cli.Usage(poolExample, "invalid network %q: use a form such as 10.1.0.0/16", typed)
		}
		pool.Networks = append(pool.Networks, network.Masked().String())
	}
	pool.Networks = lists.SortedSet(pool.Networks)

	pool.Labels, err = cli.ParseLabels(flags.labels)
	return name, pool, err
}

// checkPool returns an error if the pool already exists with other settings, because changing them would affect its
// enrolled hosts.
func checkPool(doc *policy.Document, name statement.PoolName, wanted policy.Pool) error {
	pool, exists := doc.Pools[name]
	switch {
	case !exists:
		return nil
	case pool.By != "":
		return broker.Refusef(broker.Conflict, "choose another name for a pool with a join code",
			"the hosts of pool %s enrol with the workload identity %s", name, pool.By)
	case len(wanted.Labels) > 0 && !maps.Equal(wanted.Labels, pool.Labels), cmp.Or(wanted.Names, pool.Names) != pool.Names,
		len(wanted.Networks) > 0 && !slices.Equal(wanted.Networks, pool.Networks), cmp.Or(wanted.Most, pool.Most) != pool.Most:
		return broker.Refusef(broker.Conflict, "to change them, edit policy.yaml and run pim-ssh policy propose",
			"pool %s already exists with other settings: names %s, labels %s, networks %s, at most %d hosts", name, pool.Names,
			labelsOrNone(pool.Labels), cli.List(pool.Networks), pool.Most)
	}
	return nil
}

// poolSecret returns a join code for a pool. It reuses the secret that is saved on this computer, or creates and saves
// a new one. It never reuses a secret whose key the stewards have removed from the policy, because that secret may have
// leaked.
func poolSecret(ctx context.Context, c *cli.Connection, name statement.PoolName, wantsNew bool) (invite.Line, error) {
	saved, err := c.SavedJoinCodes(invite.Pool)
	if err != nil {
		return invite.Line{}, err
	}
	address, err := c.Read(ctx, (*api.Client).ReadyAddress)
	if err != nil {
		return invite.Line{}, err
	}
	line, err := invite.New(invite.Pool, address, c.Chain().Ref().Hash, c.Policy().Expires)
	if err != nil {
		return invite.Line{}, err
	}

	if old, exists := saved.Load(string(name)); exists {
		if in, _ := old.PoolIn(c.Policy()); (in == name && !wantsNew) || !wasEverListed(c.Chain(), old) {
			line.Secret = old.Secret
			return line, nil
		}
	}
	return line, saved.Save(string(name), line)
}

// proposedPool searches the pending policy revision for the pool that a join code belongs to, and returns the pool's
// settings. The user can thus repeat `host add --pool` without retyping the settings, even before the revision takes
// effect.
func proposedPool(ctx context.Context, c *cli.Connection, line invite.Line) (policy.Pool, bool) {
	next := new(policy.Document)
	if announced := c.Announced(); announced != nil {
		next = announced.Next
	} else if waiting, _ := c.Proposal(ctx); waiting != nil { // any error is reported later, when the policy is edited
		next = waiting.Next
	}
	name, isListed := line.PoolIn(next)
	return next.Pools[name], isListed
}

func wasEverListed(chain policy.Chain, line invite.Line) bool {
	for doc := range chain.Versions(1, policy.TopicPools) {
		if _, listed := line.PoolIn(doc); listed {
			return true
		}
	}
	return false
}

// listPoolKey adds a provisioning key to a pool, and creates the pool if it is new.
func listPoolKey(e *policyfile.Editor, doc *policy.Document, name statement.PoolName, wanted policy.Pool, key statement.Key) error {
	if err := checkPool(doc, name, wanted); err != nil {
		return err
	}
	pool, exists := doc.Pools[name]
	if !exists && len(wanted.Networks) == 0 {
		return cli.Usage(poolExample, "a new pool requires --network, which limits where its hosts can enrol from")
	}

	if !exists {
		var labels []string
		for _, label := range lists.SortedKeys(wanted.Labels) {
			labels = append(labels, fmt.Sprintf("%s: %s", policyfile.Word(label), policyfile.Word(wanted.Labels[label])))
		}
		e.Set(policyfile.Word(cmp.Or(string(wanted.Names), string(name)+"-*")), "pools", string(name), "names")
		e.Set("{"+strings.Join(labels, ", ")+"}", "pools", string(name), "labels")
		for _, network := range wanted.Networks {
			e.Append(policyfile.Word(network), "pools", string(name), "networks")
		}
		e.Set(strconv.Itoa(cmp.Or(wanted.Most, defaultPoolSize)), "pools", string(name), "most")
	}

	if !slices.Contains(pool.Keys, key) {
		e.Append(policyfile.Word(key), "pools", string(name), "keys")
	}
	return nil
}
