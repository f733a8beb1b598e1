package policyfile

import (
	"strconv"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (r *reader) pool(e yamlfile.Pair) policy.Pool {
	pool := policy.Pool{Labels: map[string]string{}, Silence: policy.DefaultSilence}
	r.object(e.Value, "a pool", nil,
		field{"names", true, func(n *node) {
			pattern, _ := r.text(n, "names")
			pool.Names = policy.NamePattern(pattern)
		}},
		fieldOf("labels", false, &pool.Labels, r.labels),
		fieldOf("networks", true, &pool.Networks, r.networks),
		scalarField("most", true, &pool.Most, r.number),
		scalarField("silence", false, &pool.Silence, r.duration),
		r.listField("keys", false, &pool.Keys, parseKey),
		r.parsedField("by", false, &pool.By, statement.ParsePerson),
		r.textField("instance", false, &pool.Instance),
	)
	return pool
}

func (y *yamlText) pools(doc *policy.Document) {
	for _, name := range startSection(y, "pools", doc.Pools) {
		pool := doc.Pools[name]
		y.line(1, "%s:", scalar(signed, name))
		y.line(2, "names: %s", scalar(signed, pool.Names))
		y.line(2, "labels: %s", flowMap(signed, pool.Labels))
		y.line(2, "networks: %s", flowList(signed, pool.Networks))
		y.line(2, "most: %d", pool.Most)
		y.line(2, "silence: %s", duration(pool.Silence))
		if pool.By == "" {
			y.line(2, "keys: %s", flowList(signed, pool.Keys))
			continue
		}
		y.line(2, "by: %s", scalar(signed, pool.By))
		y.line(2, "instance: %s", scalar(signed, pool.Instance))
	}
}

func (c *changes) pools() {
	for _, name := range lists.KeysOfBoth(c.old.Pools, c.new.Pools) {
		before, known := c.old.Pools[name]
		after, stays := c.new.Pools[name]
		if !stays {
			c.add("pool %s is removed: its hosts are removed too, and can no longer be granted", name)
			continue
		}
		if !known {
			c.add("pool %s is new: its hosts enrol without an operator", name)
		}
		c.poolLimits(name, before, after, known)
		c.poolSigners(name, before, after)
	}
}

func (c *changes) poolLimits(name statement.PoolName, before, after policy.Pool, known bool) {
	changed := func(format, then, old, new string) {
		if old != new || !known {
			c.add("pool %s "+format+"%s%s", name, new, was(when(known, old)), when(known, then))
		}
	}
	const othersLeave = ": hosts that no longer match are removed"
	changed("has the host names %s", othersLeave, string(before.Names), string(after.Names))
	changed("gives its hosts %s", ": this includes hosts that are already enrolled", describeLabels(before.Labels), describeLabels(after.Labels))
	changed("is in the networks %s", othersLeave, list(before.Networks), list(after.Networks))
	changed("has at most %s hosts", "", strconv.Itoa(before.Most), strconv.Itoa(after.Most))
	changed("removes a host that has been silent for %s", "", duration(before.Silence), duration(after.Silence))
}

func (c *changes) poolSigners(name statement.PoolName, before, after policy.Pool) {
	removed, added := removedAndAdded(before.Keys, after.Keys)
	for _, key := range added {
		c.add("the key %s may enrol hosts in pool %s", describeKey(key), name)
	}
	for _, key := range removed {
		c.add("the key %s may no longer enrol hosts in pool %s: the hosts that it enrolled are removed", describeKey(key), name)
	}

	if before.By == after.By && before.Instance == after.Instance {
		return
	}
	if after.By != "" {
		c.add("workload identity %s may enrol hosts in pool %s, named after its claim %s", after.By, name, after.Instance)
	}
	if before.By != "" {
		c.add("workload identity %s may no longer enrol hosts in pool %s by its claim %s: those hosts are removed", before.By, name,
			before.Instance)
	}
}

func describeLabels(labels map[string]string) string {
	if len(labels) == 0 {
		return "no labels"
	}
	return "the labels " + list(text.Labels(labels))
}
