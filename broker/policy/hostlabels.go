package policy

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/statement"
)

// hostLabelsVersion is the format version that added Document.HostLabels.
const hostLabelsVersion = 6

// HostLabels assigns labels to hosts by name. They replace all labels from the enrolment token, even for a host that
// enrols under one of the names later.
type HostLabels struct {
	Hosts  []statement.HostName `json:"hosts"`
	Labels map[string]string    `json:"labels"`
}

// LabelsOf returns a host's labels under this revision. Brokers, hosts, clients and readers of the audit log all use
// it.
//
// The arguments "pool" and "enrolled" are the pool and the labels in the host's enrolment token. The caller must not
// modify the result.
func (d *Document) LabelsOf(name statement.HostName, pool statement.PoolName, enrolled map[string]string) map[string]string {
	if pool != "" {
		return d.Pools[pool].Labels
	}
	if labels, isListed := d.ListedLabels(name); isListed {
		return labels
	}
	return enrolled
}

// ListedLabels returns the labels that the policy's host_labels section assigns to a host. isListed is false if the
// host is not in that section.
func (d *Document) ListedLabels(name statement.HostName) (labels map[string]string, isListed bool) {
	if d.owners != nil {
		labels, isListed = d.labels[name]
		return labels, isListed
	}
	for _, entry := range d.HostLabels {
		if slices.Contains(entry.Hosts, name) {
			return entry.Labels, true
		}
	}
	return nil, false
}

// LabelsByHost returns a new map from each name in HostLabels to its labels.
func (d *Document) LabelsByHost() map[statement.HostName]map[string]string {
	byHost := map[statement.HostName]map[string]string{}
	for _, entry := range d.HostLabels {
		for _, name := range entry.Hosts {
			byHost[name] = entry.Labels
		}
	}
	return byHost
}

func compareHostLabels(a, b HostLabels) int { return slices.Compare(a.Hosts, b.Hosts) }

// labelsKey returns a text that is the same only for equal sets of labels.
func labelsKey(labels map[string]string) string {
	var key strings.Builder
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		key.WriteString(strconv.Quote(name) + strconv.Quote(labels[name]))
	}
	return key.String()
}

func (c *checker) checkHostLabels() {
	entries := c.doc.HostLabels
	path := at("host_labels")
	if len(entries) > 0 {
		c.checkVersion(path, hostLabelsVersion)
	}
	if !slices.IsSortedFunc(entries, compareHostLabels) {
		c.report(path, "is out of order: lists must be sorted")
	}

	hosts := map[statement.HostName]bool{}
	sets := map[string]bool{}
	for _, entry := range entries {
		if err := statement.CheckLabels(entry.Labels); err != nil {
			c.report(path, "%v", err)
		}
		key := labelsKey(entry.Labels)
		if sets[key] {
			c.report(path, "has two entries with the same labels: merge them")
		}
		sets[key] = true

		if len(entry.Hosts) == 0 {
			c.report(path, "has an entry without hosts: add hosts, or remove the entry")
		}
		if !slices.IsSorted(entry.Hosts) {
			c.report(path, "has hosts that are out of order: lists must be sorted")
		}
		for _, name := range entry.Hosts {
			c.checkLabelledHost(path, name, hosts[name])
			hosts[name] = true
		}
	}
}

func (c *checker) checkLabelledHost(path []string, name statement.HostName, isRepeated bool) {
	pool, inPool := c.doc.PoolOf(string(name))
	_, err := statement.ParseHostName(string(name))
	switch {
	case err != nil:
		c.report(path, "%v", err)
	case isRepeated:
		c.report(path, "lists %s twice: one entry must have all of a host's labels", name)
	case inPool:
		c.report(path, "lists %s, a name of pool %s, whose hosts have the pool's labels: remove it here "+
			"(pim-ssh host label %[1]s --reset), or change the pool's names", name, pool)
	}
}
