package policyfile

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Next returns the file as the next revision of a chain.
func (f File) Next(chain policy.Chain, expires statement.Time) policy.Document {
	f.Inherit(chain.Current())
	return chain.Next(f.Document, expires)
}

// Inherit copies host_labels and host_addresses from an earlier revision if the file does not have those keys. pim-ssh
// commands can change both without editing policy.yaml, and publishing the file must not undo their changes.
func (f *File) Inherit(from *policy.Document) {
	if !f.HasHostLabels {
		f.Document.HostLabels = from.HostLabels
	}
	if f.Document.HostAddresses == nil {
		f.Document.HostAddresses = from.HostAddresses
	}
}

func (r *reader) hostLabels(n *node) (entries []policy.HostLabels) {
	for _, item := range r.sequence(n, "host_labels", "of {hosts: […], labels: {…}}") {
		var entry policy.HostLabels
		r.object(item, "an entry of host_labels", nil,
			r.listField("hosts", true, &entry.Hosts, statement.ParseHostName),
			fieldOf("labels", true, &entry.Labels, r.labels),
		)
		entries = append(entries, entry)
	}
	return entries
}

func (y *yamlText) hostLabels(doc *policy.Document) {
	const namesPerLine = 8
	if len(doc.HostLabels) > 0 {
		y.line(0, "host_labels:")
	}
	for _, entry := range doc.HostLabels {
		y.line(1, "- labels: %s", flowMap(signed, entry.Labels))
		if len(entry.Hosts) <= namesPerLine {
			y.line(2, "hosts: %s", flowList(signed, entry.Hosts))
			continue
		}
		y.line(2, "hosts: [")
		for names := range slices.Chunk(entry.Hosts, namesPerLine) {
			line := flowList(signed, names)
			y.line(3, "%s,", line[1:len(line)-1])
		}
		y.line(3, "]")
	}
}

// SetHostLabels updates the file's host_labels from one revision (doc) to the next. Entries for unchanged hosts are
// kept.
func (e *Editor) SetHostLabels(doc, next *policy.Document) {
	before := doc.LabelsByHost()
	after := next.LabelsByHost()
	isKept := func(name statement.HostName) bool {
		old, wasListed := before[name]
		new, isListed := after[name]
		return wasListed == isListed && maps.Equal(old, new)
	}
	isChanged := func(host *node) bool { return !isKept(statement.HostName(host.Text)) }
	for _, entry := range itemsOf(e.find("host_labels")) {
		e.change(nodeAt(entry, "hosts"), isChanged)
	}

	var added []string
	for _, entry := range next.HostLabels {
		if changed := lists.Drop(entry.Hosts, isKept); len(changed) > 0 {
			added = append(added, "{hosts: "+flowList(byHand, changed)+", labels: "+flowMap(byHand, entry.Labels)+"}")
		}
	}

	if e.find("host_labels") == nil {
		e.Set("[]", "host_labels")
	}
	hasNoHosts := func(entry *node) bool { return len(itemsOf(nodeAt(entry, "hosts"))) == 0 }
	e.change(e.find("host_labels"), hasNoHosts, added...)
}

// hostLabels reports changes to hosts' labels. Hosts with the same change share one line. The list of hosts is never
// abbreviated, so that nobody can slip an extra host into a large change unnoticed.
func (c *changes) hostLabels() {
	before := c.old.LabelsByHost()
	after := c.new.LabelsByHost()
	describe := func(labels map[string]string, isListed bool) string {
		if !isListed {
			return "the labels it enrolled with"
		}
		return describeLabels(labels)
	}

	var order [][2]string
	hosts := map[[2]string][]statement.HostName{}
	for _, name := range lists.KeysOfBoth(before, after) {
		old, wasListed := before[name]
		new, isListed := after[name]
		change := [2]string{describe(old, wasListed), describe(new, isListed)}
		if change[0] == change[1] {
			continue
		}
		if hosts[change] == nil {
			order = append(order, change)
		}
		hosts[change] = append(hosts[change], name)
	}

	for _, change := range order {
		if names := hosts[change]; len(names) == 1 {
			c.add("host %s has %s, instead of %s", names[0], change[1], change[0])
		} else {
			c.add("%d hosts have %s, instead of %s: %s", len(names), change[1], change[0], list(names))
		}
	}
}
