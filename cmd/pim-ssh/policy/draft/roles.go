package draft

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/inventory"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
)

// role is what the same people have on some hosts.
type role struct {
	name   string   // before it is made unique
	gives  []string // its lines of YAML that say what it gives
	people []string
	group  string // the Unix group that they are in, if that is why
	root   bool   // it gives everything
	active bool   // for a service, which nobody approves
	source string
	hosts  []string
}

// exemption is what a service runs without a grant.
type exemption struct {
	account, as, source string
	commands            []string
}

func (d *Draft) addRole(host string, r role) {
	if r.people = set(r.people); len(r.people) == 0 {
		return
	}
	key := fmt.Sprint(r.name, r.gives, r.people)
	if d.roles[key] == nil {
		d.roles[key] = &r
	}
	d.roles[key].hosts = append(d.roles[key].hosts, host)
}

// isPersonal reports whether an account is a person's own on any host. No role may give it.
func (d *Draft) isPersonal(account string) bool {
	return d.holders[account] != nil && !d.holders[account].service
}

// mapLogins makes a role of each shared account that people's keys open.
func (d *Draft) mapLogins(host inventory.Host) {
	for _, a := range host.Accounts {
		if !d.isService(a) || d.isPersonal(a.Name) {
			continue
		}
		r := role{name: "login-" + a.Name, root: a.UID == 0,
			gives: policyfile.RoleLines(policy.Role{Accounts: []statement.Account{statement.Account(a.Name)}})}
		for _, line := range a.Keys {
			if person := d.personWith(a, line); person != "" {
				r.people, r.source = append(r.people, person), line.File
				d.shared[a.Name] = true
			}
		}
		d.addRole(host.Host, r)
	}
}

// personWith returns the person whose key a line of authorized_keys is, or "".
func (d *Draft) personWith(a inventory.Account, line inventory.Key) string {
	if key, err := usableKey(a, line); err == nil && d.owners[key] != nil && !d.owners[key].service {
		return string(d.owners[key].name)
	}
	return ""
}

// markRunAs notes the accounts that roles will run commands as. Only a grant opens them then.
func (d *Draft) markRunAs(host inventory.Host) {
	for _, rule := range host.Sudo {
		hasRole := func(a inventory.Account) bool {
			return d.isPersonal(a.Name) || d.holders[a.Name] != nil && slices.Contains(rule.Commands, "ALL")
		}
		if len(rule.Limits) > 0 || denies(rule) || !slices.ContainsFunc(members(host, rule.Who), hasRole) {
			continue
		}
		for _, as := range d.runAs(rule) {
			d.shared[as] = true
		}
	}
}

// runAs returns the accounts of a rule that a role can give. Whoever may be everybody may be root.
func (d *Draft) runAs(rule inventory.SudoRule) []string {
	if slices.Contains(rule.As, "ALL") {
		return []string{"root"}
	}
	return slices.DeleteFunc(set(rule.As), func(as string) bool {
		_, err := statement.ParseAccount(as)
		return err != nil || d.isPersonal(as)
	})
}

// members returns the accounts that a word of sudoers names.
func members(host inventory.Host, who string) []inventory.Account {
	group, isGroup := strings.CutPrefix(who, "%")
	return slices.DeleteFunc(slices.Clone(host.Accounts), func(a inventory.Account) bool {
		return a.Name != who && fmt.Sprint("#", a.UID) != who && !(isGroup && slices.Contains(a.Groups, group)) &&
			!(who == "ALL" && len(a.Keys) > 0)
	})
}

func denies(rule inventory.SudoRule) bool {
	return slices.ContainsFunc(slices.Concat(rule.As, rule.Commands), func(word string) bool {
		return strings.HasPrefix(word, "!")
	})
}

func (d *Draft) mapSudo(host inventory.Host) {
	denied := map[string]string{} // accounts of which a rule takes something back, and its file
	for _, rule := range host.Sudo {
		for _, a := range members(host, rule.Who) {
			if denies(rule) {
				denied[a.Name] = rule.File
			}
		}
	}
	for _, rule := range host.Sudo {
		source := fmt.Sprintf("%s: %s (%s) %s", rule.File, rule.Who, strings.Join(rule.As, ", "),
			strings.Join(rule.Commands, ", "))
		switch {
		case len(members(host, rule.Who)) == 0:
			d.note(host.Host, "%s: names no account of /etc/passwd; add the people of a directory yourself", source)
		case len(rule.Limits) > 0:
			d.note(host.Host, "%s: left out, a role cannot limit it by %s", source, strings.Join(rule.Limits, "; "))
		case denies(rule):
			d.note(host.Host, "%s: left out, a role cannot have exceptions (!)", source)
		case !slices.Contains(rule.As, "ALL") && len(d.runAs(rule)) < len(set(rule.As)):
			d.note(host.Host, "%s: left out, a role can run commands only as a named account that belongs to no person", source)
		default:
			d.mapRule(host, rule, source, denied)
		}
	}
}

func (d *Draft) mapRule(host inventory.Host, rule inventory.SudoRule, source string, denied map[string]string) {
	commands := d.exactCommands(host.Host, rule)
	if len(commands) == 0 {
		return
	}
	all := commands[0] == "ALL"
	var sudo []policy.SudoRule
	for _, as := range d.runAs(rule) {
		sudo = append(sudo, policy.SudoRule{As: statement.Account(as), Commands: typed[policy.Command](commands)})
	}
	r := role{name: "sudo-" + rule.Who, gives: policyfile.RoleLines(policy.Role{Sudo: sudo}), source: source,
		root: all && slices.Contains(d.runAs(rule), "root")}
	if group, is := strings.CutPrefix(rule.Who, "%"); is {
		r.group = group
	}
	for _, a := range members(host, rule.Who) {
		switch h := d.holders[a.Name]; {
		case a.UID == 0:
		case denied[a.Name] != "":
			d.note(host.Host, "%s: left out for %s, because %s makes exceptions", source, a.Name, denied[a.Name])
		case d.isPersonal(a.Name):
			r.people = append(r.people, string(h.name))
		case d.shared[a.Name]:
			d.note(host.Host, "%s: %s is an account that roles give, so it gets no sudo rules of its own", source, a.Name)
		case d.isService(a) && rule.Password:
			d.note(host.Host, "%s: %s must type its password for this, so it cannot be a job; if it is a person: --person %[2]s",
				source, a.Name)
		case d.isService(a) && !all:
			d.addExemptions(host.Host, d.runAs(rule), exemption{account: a.Name, source: source, commands: commands})
		case h == nil:
			d.note(host.Host, "%s: %s has no key of its own; if it is a service: --service %[2]s", source, a.Name)
		default:
			d.addRole(host.Host, role{name: a.Name, gives: r.gives, people: []string{string(h.name)}, active: true,
				source: source})
			d.note(host.Host, "%s may run anything, which no exemption allows: each of its jobs must begin with pim-ssh request, for its role with \"active\"", a.Name)
		}
		if a.UID != 0 && slices.Contains(rule.As, "ALL") {
			d.note(host.Host, "rules with (ALL) run as root only in the draft: add each other account that is used with sudo -u or become_user")
		}
	}
	d.addRole(host.Host, r)
}

func (d *Draft) addExemptions(host string, accounts []string, e exemption) {
	for _, e.as = range accounts {
		d.exempt[host] = append(d.exempt[host], e)
	}
}

// exactCommands returns the commands of a rule that a policy can name, and notes the others.
func (d *Draft) exactCommands(host string, rule inventory.SudoRule) []string {
	if slices.Contains(rule.Commands, "ALL") {
		return []string{"ALL"}
	}
	var exact []string
	for _, written := range rule.Commands {
		command := strings.TrimSuffix(written, ` ""`)
		if _, err := policy.ParseCommand(command); err != nil {
			d.note(host, "%s: %s runs %s: write each exact command that is needed", rule.File, rule.Who, written)
			continue
		}
		if !strings.Contains(written, " ") {
			d.note(host, "%s: %s runs %s with any arguments, and in the draft with none", rule.File, rule.Who, written)
		}
		exact = append(exact, command)
	}
	return set(exact)
}

// mapGroups makes a role of each Unix group that equals root without sudo.
func (d *Draft) mapGroups(host inventory.Host) {
	for _, group := range policy.RootEquivalents() {
		if group == "sudo" || group == "wheel" || group == "admin" {
			continue
		}
		r := role{name: "group-" + string(group), group: string(group), source: "/etc/group",
			gives: policyfile.RoleLines(policy.Role{Groups: []policy.UnixGroup{group}, RootEquivalent: true})}
		for _, a := range members(host, "%"+string(group)) {
			if a.UID != 0 {
				d.note(host.Host, "%s stays in group %s, which equals root, until: gpasswd -d %[1]s %[2]s",
					a.Name, group)
			}
			if d.isPersonal(a.Name) {
				r.people = append(r.people, string(d.holders[a.Name].name))
			}
		}
		d.addRole(host.Host, r)
	}
}

// listRest notes the keys that will stop working, and the privileges that a policy has no words for.
func (d *Draft) listRest(host inventory.Host) {
	for _, a := range host.Accounts {
		for _, line := range a.Keys {
			if d.shared[a.Name] && d.personWith(a, line) == "" {
				d.note(host.Host, "%s: key %q has options or belongs to no person, and stops working where a role gives %s",
					line.File, line.Comment, a.Name)
			}
		}
	}
	for _, item := range host.Standing {
		if !item.BreakGlass && slices.Contains([]inventory.Kind{inventory.KindUID0, inventory.KindPolkitRule,
			inventory.KindPassword, inventory.KindSetuid, inventory.KindCapability}, item.Kind) {
			d.note(host.Host, "%s: %s: %s", item.Kind, item.Subject, item.MarkedDetail())
		}
	}
	for _, why := range host.Unknown {
		d.note(host.Host, "not read: %s", why)
	}
}

// dropExemptionsOfRoleHolders keeps to the rule of hosts that no account of the policy's people is exempt.
func (d *Draft) dropExemptionsOfRoleHolders(host string) {
	d.exempt[host] = slices.DeleteFunc(d.exempt[host], func(e exemption) bool {
		if d.inPolicy(e.account) {
			d.note(host, "%s: %s has a role, so it cannot be exempt: give it a role for this too", e.source, e.account)
		}
		return d.inPolicy(e.account)
	})
}
