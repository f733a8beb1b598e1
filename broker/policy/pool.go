package policy

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Pool lets machines enrol as hosts without an operator, within limits that the stewards have signed.
//
// A machine's enrolment token is signed either by a provisioning system (Keys) or by the machine itself, using its
// cloud identity (By). Exactly one of those two fields is set.
type Pool struct {
	Names  NamePattern       `json:"names"`
	Labels map[string]string `json:"labels"` // apply to all hosts in the pool, including those already enrolled
	// Networks must contain the addresses of the pool's hosts, and the addresses that they enrol from.
	Networks []string          `json:"networks"`
	Most     int               `json:"most"`    // the maximum number of hosts at a time
	Silence  statement.Seconds `json:"silence"` // brokers remove a host that is out of contact this long

	Keys []statement.Key `json:"keys,omitempty"` // keys of a provisioning system, which chooses host names
	// By is the workload identity of the pool's cloud instances. Each instance signs its own enrolment token.
	By statement.Person `json:"by,omitzero"`
	// Instance names the claim in a cloud identity token from which the host's name is built. It is used only if the By
	// field is set.
	Instance string `json:"instance,omitzero"`
}

// Limits of a pool.
const (
	MaxPoolHosts = 9999

	DefaultSilence statement.Seconds = 10 * 60
	MinSilence     statement.Seconds = 30 // a host needs some seconds to find another broker
)

// NamePattern is a host name with a * at the end of its first label, such as web-* or web-*.example.org. The * matches
// one or more characters other than a dot.
type NamePattern string

// Matches reports whether a name fits the pattern.
func (p NamePattern) Matches(name string) bool {
	prefix, domain, hasStar := strings.Cut(string(p), "*")
	rest, hasPrefix := strings.CutPrefix(name, prefix)
	star, hasDomain := strings.CutSuffix(rest, domain)
	return hasStar && hasPrefix && hasDomain && star != "" && !strings.Contains(star, ".")
}

// With builds a host name by replacing the pattern's * with an instance ID. If the ID has slashes, as an ARN does, only
// its last part is used.
func (p NamePattern) With(instance string) (statement.HostName, bool) {
	last := instance[strings.LastIndexByte(instance, '/')+1:]
	name, err := statement.ParseHostName(strings.Replace(string(p), "*", last, 1))
	return name, err == nil && p.Matches(string(name))
}

func (p NamePattern) isValid() bool {
	prefix, domain, _ := strings.Cut(string(p), "*")
	_, fits := p.With("x")
	starEndsFirstLabel := !strings.Contains(prefix, ".") && (domain == "" || domain[0] == '.')
	return fits && p != "*" && starEndsFirstLabel
}

// overlaps reports whether a name fits both of two valid patterns.
func (p NamePattern) overlaps(other NamePattern) bool {
	prefix, domain, _ := strings.Cut(string(p), "*")
	otherPrefix, otherDomain, _ := strings.Cut(string(other), "*")
	return domain == otherDomain && (strings.HasPrefix(prefix, otherPrefix) || strings.HasPrefix(otherPrefix, prefix))
}

// HasAddress reports whether an address is in one of the pool's networks.
func (p Pool) HasAddress(address netip.Addr) bool {
	return slices.ContainsFunc(p.Networks, func(network string) bool {
		prefix, err := netip.ParsePrefix(network)
		return err == nil && prefix.Contains(address)
	})
}

// PoolOf returns the pool whose pattern matches a name. Check guarantees that there is at most one.
func (d *Document) PoolOf(name string) (statement.PoolName, bool) {
	for poolName, pool := range d.Pools {
		if pool.Names.Matches(name) {
			return poolName, true
		}
	}
	return "", false
}

func (c *checker) checkPools() {
	if len(c.doc.Pools) > 0 {
		c.checkVersion(at("pools"), 5)
	}
	names := slices.Sorted(maps.Keys(c.doc.Pools))
	for i, name := range names {
		pool := c.doc.Pools[name]
		path := at("pools", string(name))
		if _, err := statement.ParsePoolName(string(name)); err != nil {
			c.report(path, "%v", err)
		}
		c.checkPoolNames(below(path, "names"), pool.Names, names[:i])
		c.checkPoolLimits(path, pool)
		c.checkPoolSigners(path, pool)
	}
}

func (c *checker) checkPoolNames(path []string, pattern NamePattern, earlier []statement.PoolName) {
	if !pattern.isValid() {
		c.report(path, "%.80q is not a host name with a * at the end of its first label, such as web-* or web-*.example.org", pattern)
		return
	}
	for _, other := range earlier {
		if theirs := c.doc.Pools[other].Names; pattern.overlaps(theirs) {
			c.report(path, "%s overlaps %s of pool %s: a host name can belong to only one pool", pattern, theirs, other)
		}
	}
}

func (c *checker) checkPoolLimits(path []string, pool Pool) {
	if err := statement.CheckLabels(pool.Labels); err != nil {
		c.report(below(path, "labels"), "%v", err)
	}
	if len(pool.Networks) == 0 {
		c.report(below(path, "networks"), "is empty, so no host could enrol")
	}
	c.checkNetworks(below(path, "networks"), Role{Networks: pool.Networks})
	if pool.Most < 1 || pool.Most > MaxPoolHosts {
		c.report(below(path, "most"), "must be between 1 and %d", MaxPoolHosts)
	}
	if pool.Silence < MinSilence || pool.Silence > MaxWindow {
		c.report(below(path, "silence"), "must be between %s and 7d", duration(MinSilence))
	}
}

func (c *checker) checkPoolSigners(path []string, pool Pool) {
	_, isMachine := c.doc.Machines[pool.By]
	switch {
	case (pool.By == "") == (len(pool.Keys) == 0):
		c.report(path, "requires exactly one of by (a workload identity) and keys (the keys of a provisioning system)")
	case pool.By != "" && !isMachine:
		c.report(below(path, "by"), "%q is not listed under machines", pool.By)
	case pool.By != "" && pool.Instance == "":
		c.report(path, "requires instance: the claim in the workload identity's token from which the host name is built")
	case pool.By == "" && pool.Instance != "":
		c.report(below(path, "instance"), "only applies together with by: with keys, the provisioning system chooses "+
			"the host names")
	}
	c.checkClaimText(below(path, "instance"), pool.Instance, false)

	c.checkSet(below(path, "keys"), pool.Keys)
	for _, key := range pool.Keys {
		keyPath := below(path, "keys", string(key))
		owner, isUserKey := c.doc.KeyOwner(key)
		_, isCustodianKey := c.doc.Breakglass.Custodian(key)
		switch {
		case !c.checkKey(keyPath, key, statement.ForUser, olderKeyHint):
		case isUserKey:
			c.report(keyPath, "is a key of %s: create a separate key for the pool", owner)
		case isCustodianKey || c.keyPurposes[key] != "":
			c.report(keyPath, "is a key of a custodian or a broker: create a separate key for the pool")
		}
	}
}
