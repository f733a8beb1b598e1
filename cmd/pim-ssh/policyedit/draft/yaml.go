package draft

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

func list(words []string) string {
	written := make([]string, len(words))
	for i, word := range words {
		written[i] = policyfile.Word(word)
	}
	return "[" + strings.Join(written, ", ") + "]"
}

// comment formats text from a host as a YAML comment, and makes sure that the text cannot break out of it.
func comment(s string) string { return "# " + text.Printable(s) }

// Policy returns the text of the drafted policy.yaml. Each element of brokers is a line of YAML from pim-brokerd init.
func (d *Draft) Policy(stewards, brokers []string) string {
	var b strings.Builder
	b.WriteString("# Generated from the access that hosts allow today. Before you sign, ask each user to confirm " +
		"their keys,\n" +
		"# choose stewards and approvers, and add breakglass. See policy.yaml(5).\n")
	if len(d.unmapped) > 0 {
		b.WriteString("#\n# Not converted, or needs your decision:\n")
	}
	for _, sentence := range d.Unmapped() {
		b.WriteString(comment("- "+sentence) + "\n")
	}

	b.WriteString("version: 1\n\npeople:\n")
	d.writePeople(&b)
	groups, roles := d.groupsAndRoles(stewards)
	fmt.Fprintf(&b, "\ngroups:\n%s\nstewards: {threshold: 1, people: %s}\noperators: %[2]s\nauditors: %[2]s\n", groups,
		list(stewards))
	fmt.Fprintf(&b, "\nbrokers:\n  %s\n", strings.Join(brokers, "\n  "))
	if roles != "" {
		b.WriteString("\nroles:" + roles)
	}
	return b.String()
}

// inPolicy reports whether the drafted policy lists an account as a user. A service account is listed only if it has a
// role.
func (d *Draft) inPolicy(account string) bool {
	h := d.holders[account]
	return h != nil && (!h.service || slices.ContainsFunc(slices.Collect(maps.Values(d.roles)),
		func(r *role) bool { return slices.Contains(r.people, string(h.name)) }))
}

func (d *Draft) writePeople(b *strings.Builder) {
	for _, account := range lists.SortedKeys(d.holders) {
		if !d.inPolicy(account) {
			continue
		}
		h := d.holders[account]
		fmt.Fprintf(b, "  %s:\n", policyfile.Word(h.name))
		if string(h.name) != account {
			fmt.Fprintf(b, "    account: %s\n", policyfile.Word(account))
		}
		b.WriteString("    keys:\n")
		for _, key := range lists.SortedKeys(h.keys) {
			fmt.Fprintf(b, "      - %s  %s\n", policyfile.Word(key), comment(h.keys[key]))
		}
	}
}

func (d *Draft) groupsAndRoles(stewards []string) (groups, roles string) {
	membersOf := map[string]string{}
	taken := map[string]bool{}

	group := func(from string, people []string, source string) string {
		name := freeName(from, func(name string) bool {
			return d.accountOf(name) != "" || (membersOf[name] != "" && membersOf[name] != list(people))
		})
		if membersOf[name] == "" {
			membersOf[name] = list(people)
			groups += fmt.Sprintf("  %s: %s  %s\n", policyfile.Word(name), list(people), comment(source))
		}
		return name
	}

	named := map[string]int{}
	for _, r := range d.roles {
		named[r.name]++
	}
	humans := d.Humans()
	approvers := group("approvers", lists.SortedSet(slices.Concat(stewards, humans[:min(3, len(humans))])),
		"a guess: the stewards, and the users who have root on the most hosts")

	for _, key := range lists.SortedKeys(d.roles) {
		r := *d.roles[key]
		if r.group != "" {
			r.people = []string{group(r.group, r.people, someHosts(r.hosts)+":/etc/group")}
		}
		if named[r.name] > 1 { // Several roles can want the same name if sudo rules or group members differ between hosts.
			r.name += "-" + r.hosts[0]
		}
		r.name = freeName(r.name, func(name string) bool { return taken[name] })
		taken[r.name] = true
		roles += r.yaml(approvers)
	}
	return groups, roles
}

// yaml formats a role in the order in which a steward reads it: hosts, privileges, eligible users, and then other
// settings.
func (r role) yaml(approvers string) string {
	who := policyfile.RoleLines(policy.Role{Eligible: typed[policy.Name](r.people)})
	if r.active {
		var service policy.Role
		for _, name := range r.people {
			service.Active = append(service.Active, policy.Eligibility{Who: policy.Name(name)})
		}
		who = policyfile.RoleLines(service)
		who[0] += "  # a service account: its requests do not require approval"
	}

	return "\n  " + strings.Join(slices.Concat(
		[]string{policyfile.Word(r.name) + ":  " + comment(r.source)},
		policyfile.RoleLines(policy.Role{Hosts: policy.Selector{Names: typed[statement.HostName](lists.SortedSet(r.hosts))}}),
		r.gives,
		who,
		policyfile.RoleLines(policy.Role{Longest: 4 * 3600,
			Approvals: policy.Approvals{Count: 1, From: []policy.Name{policy.Name(approvers)}}}),
	), "\n    ") + "\n"
}

func typed[T ~string](words []string) []T {
	all := make([]T, len(words))
	for i, word := range words {
		all[i] = T(word)
	}
	return all
}

// Settings returns the host.yaml of a host, or "" if it needs none.
func (d *Draft) Settings(host string) string {
	var b strings.Builder
	for i, e := range d.exempt[host] {
		if i == 0 {
			b.WriteString("exempt:\n")
		}
		fmt.Fprintf(&b, "  %s\n  - {account: %s, as: %s", comment(e.source), policyfile.Word(e.account), policyfile.Word(e.as))
		if e.commands != nil {
			b.WriteString(", commands: " + list(lists.SortedSet(e.commands)))
		}
		if e.patterns != nil {
			b.WriteString(", patterns: " + list(lists.SortedSet(e.patterns)))
		}
		b.WriteString("}\n")
	}

	for i, k := range d.exemptKeys[host] {
		if i == 0 {
			b.WriteString("exempt_keys:\n")
		}
		fmt.Fprintf(&b, "  %s\n  - account: %s\n    key: %s\n    command: %q\n", comment(k.source), policyfile.Word(k.Account),
			policyfile.Word(k.Key), k.Command)
		if k.From != "" {
			fmt.Fprintf(&b, "    from: %q\n", k.From)
		}
	}

	if b.Len() == 0 {
		return ""
	}
	return comment("/etc/pim-ssh/host.yaml of "+host+": the commands that service accounts may run without a grant.") + "\n" + b.String()
}
