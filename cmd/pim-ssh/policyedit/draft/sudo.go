package draft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
)

// allowance is one command that a sudoers rule lists for an account, and whether sudo would really allow it.
type allowance struct {
	rule     *hostprivileges.SudoRule
	as       string
	command  string // the command as written in sudoers
	password bool   // sudo asks for the account's own password
	whyNot   string // why sudo may refuse the command; empty if it is certainly allowed
}

func (a allowance) source() string { return sourceOf(a.rule) }

func sourceOf(rule *hostprivileges.SudoRule) string {
	return fmt.Sprintf("%s: %s (%s) %s", rule.File, rule.Who, strings.Join(rule.As, ", "), strings.Join(rule.Commands, ", "))
}

// analyseSudo records what sudo allows each account of a host. It adds notes about commands that the rules list but sudo
// may refuse.
func (d *Draft) analyseSudo(host hostprivileges.Host) {
	if host.Format < hostprivileges.Format {
		d.note(host.Host, "this host's pim-hostd is too old to read sudo's Defaults and sshd's key restrictions, so "+
			"the draft may grant too much: upgrade it and run the draft again")
	}

	analysed := map[string][]allowance{}
	named := map[int]bool{}
	for _, a := range host.Accounts {
		for i, rule := range host.Sudo {
			// Clear Elsewhere in this copy of the rule, so that a rule for other hosts is not skipped silently below.
			// analyseRule still rejects the original rule, and its reason appears in the draft's notes.
			rule.Elsewhere = false
			if rule.Names(a) != hostprivileges.Yes || (rule.Who == "ALL" && len(a.Keys) == 0) {
				continue
			}
			named[i] = true
			if a.UID != 0 && !a.Expired {
				analysed[a.Name] = append(analysed[a.Name], analyseRule(host, i, a)...)
			}
		}
	}

	for i, rule := range host.Sudo {
		if !named[i] {
			d.note(host.Host, "%s: matches no account in /etc/passwd; add directory users yourself", sourceOf(&rule))
		}
	}

	d.allowed[host.Host] = map[string][]allowance{}
	for account, all := range analysed {
		allowed := lists.Drop(all, func(a allowance) bool { return a.whyNot != "" })
		d.allowed[host.Host][account] = allowed
		for _, a := range all {
			if a.whyNot != "" && !slices.ContainsFunc(allowed, a.isWithin) {
				d.noteLeftOut(host.Host, a, account, a.whyNot)
			}
		}
	}
}

// noteLeftOut adds a note to the draft that says why a sudoers rule was not converted for an account. The note omits
// the account's name if the rule is written for exactly that account, or for ALL.
func (d *Draft) noteLeftOut(host string, a allowance, account, why string) {
	if a.rule.Who == account || a.rule.Who == "ALL" {
		d.note(host, "%s: left out, because %s", a.source(), why)
	} else {
		d.note(host, "%s: left out for %s, because %s", a.source(), account, why)
	}
}

func (a allowance) isWithin(other allowance) bool {
	return a.as == other.as && (a.command == other.command || other.command == "ALL")
}

const namedTargets = "a role can only run commands as a named account that does not belong to a user"

func analyseRule(host hostprivileges.Host, i int, caller hostprivileges.Account) []allowance {
	var all []allowance
	rule := &host.Sudo[i]
	for _, word := range host.Targets(*rule, caller) {
		for _, command := range rule.Commands {
			if strings.HasPrefix(word, "!") || strings.HasPrefix(command, "!") {
				continue
			}

			target, found := targetOf(host, word)
			a := allowance{rule: rule, as: target.Name, command: command, whyNot: namedTargets}
			if _, err := statement.ParseAccount(a.as); err == nil && found {
				a.password, a.whyNot = host.Evaluate(i, hostprivileges.Run{Caller: caller, As: target, Command: command})
			} else if err == nil {
				a.whyNot = "/etc/passwd has no account " + word
			}
			all = append(all, a)
		}
	}
	return all
}

// targetOf resolves a sudoers run-as word (a name, #UID or ALL) to an account. ALL includes root, so it resolves to
// root.
func targetOf(host hostprivileges.Host, word string) (_ hostprivileges.Account, found bool) {
	if word == "ALL" {
		word = "root"
	}
	for _, a := range host.Accounts {
		if word == a.Name || word == fmt.Sprint("#", a.UID) {
			return a, true
		}
	}
	return hostprivileges.Account{Name: word}, false
}

// mayRunAnything reports whether an account has a rule for all commands that needs no password.
func (d *Draft) mayRunAnything(host, account string) bool {
	return slices.ContainsFunc(d.allowed[host][account], func(a allowance) bool { return a.command == "ALL" && !a.password })
}

// markRunAs adds to d.shared the accounts that roles will run commands as. Logging in to those accounts will require a
// grant.
func (d *Draft) markRunAs(host string) {
	for account, allowed := range d.allowed[host] {
		hasRole := d.isPersonal(account) || d.loginPeople[host][account] != nil ||
			(d.holders[account] != nil && d.mayRunAnything(host, account))
		for _, a := range allowed {
			if hasRole && !d.isPersonal(a.as) {
				d.shared[a.as] = true
			}
		}
	}
}

// mapSudo converts a host's sudoers rules. They become roles or, for service accounts, exemptions: commands that keep
// working without a grant.
func (d *Draft) mapSudo(host hostprivileges.Host) {
	roles := map[string]*role{} // users with the same rules share a role
	for _, account := range host.Accounts {
		allowed := d.usable(host.Host, account)
		switch h := d.holders[account.Name]; {
		case d.loginPeople[host.Host][account.Name] != nil:
			d.addLoginRole(host.Host, account, allowed)
		case len(allowed) == 0:
		case d.isPersonal(account.Name):
			for _, r := range d.personsRoles(host.Host, account.Name, allowed) {
				key := fmt.Sprint(r.group, r.gives)
				roles[key] = cmp.Or(roles[key], &r)
				roles[key].people = append(roles[key].people, string(h.name))
			}
		case d.shared[account.Name]:
			d.note(host.Host, "%s: %s is an account that roles grant, so it gets no sudo rules of its own", allowed[0].source(),
				account.Name)
		case d.isService(account) && !d.mayRunAnything(host.Host, account.Name):
			d.addExemptions(host.Host, account.Name, allowed)
		case h == nil:
			d.noteNoKey(host.Host, account, allowed[0].source())
		default:
			d.addRole(host.Host, role{name: account.Name, people: []string{string(h.name)}, active: true,
				gives: policyfile.RoleLines(policy.Role{Sudo: d.sudoRules(host.Host, allowed)}), source: allowed[0].source()})
			d.note(host.Host, "%s may run any command: the draft gives it a role "+
				"with \"active\", and each of its jobs must start with pim-ssh request; or use keep_sudoers in host.yaml", account.Name)
		}
	}

	for _, key := range lists.SortedKeys(roles) {
		if r := *roles[key]; r.group != "" {
			d.addRole(host.Host, r)
		} else {
			d.addOwnRoles(host.Host, r)
		}
	}
}

// usable returns the sudo commands of an account that the draft can keep, and adds notes about the others.
func (d *Draft) usable(host string, account hostprivileges.Account) []allowance {
	return lists.Drop(d.allowed[host][account.Name], func(a allowance) bool {
		switch {
		case d.isPersonal(a.as):
			d.noteLeftOut(host, a, account.Name, namedTargets)
		case a.password && d.isService(account) && !d.isPersonal(account.Name):
			d.note(host, "%s: %s must type its password for this, so it cannot be an automated job; if it is a user, "+
				"use --user %[2]s",
				a.source(), account.Name)
		default:
			if slices.Contains(a.rule.As, "ALL") && a.command != "ALL" {
				d.note(host, "single commands with (ALL) only run as root in the draft: add every other account that is used "+
					"with sudo -u or become_user")
			}
			return false
		}
		return true
	})
}

func (d *Draft) noteNoKey(host string, a hostprivileges.Account, source string) {
	if len(a.Keys) > 0 {
		d.note(host, "%s: left out, because none of the keys of %s can be used in a policy: add the user with another key", source, a.Name)
	} else {
		d.note(host, "%s: %s has no key of its own; if it is a service account, use --service %[2]s", source, a.Name)
	}
}

// personsRoles converts a user's sudo rules to roles. The rules that the user has through a Unix group, such as %wheel,
// become one role per group. All their remaining rules become one more role. The caller fills in who is eligible for
// each role.
func (d *Draft) personsRoles(host, account string, allowed []allowance) []role {
	byGroup := map[string][]allowance{}
	for _, a := range allowed {
		if group, is := strings.CutPrefix(a.rule.Who, "%"); is {
			byGroup[group] = append(byGroup[group], a)
		}
	}
	ofGroups := slices.Concat(slices.Collect(maps.Values(byGroup))...)
	byGroup[""] = slices.DeleteFunc(allowed, func(a allowance) bool { return slices.ContainsFunc(ofGroups, a.isWithin) })

	var roles []role
	for group, allowed := range byGroup {
		if rules := d.sudoRules(host, allowed); rules != nil {
			roles = append(roles, role{name: "sudo-" + cmp.Or(group, account), group: group, source: allowed[0].source(),
				gives: policyfile.RoleLines(policy.Role{Sudo: rules}), root: slices.ContainsFunc(rules, policy.IsFullRoot)})
		}
	}
	return roles
}

// sudoRules converts the commands that sudoers allows into a role's sudo rules. It sorts the rules, so that identical
// roles can be recognised. It adds a note for each command that a role cannot express.
func (d *Draft) sudoRules(host string, allowed []allowance) []policy.SudoRule {
	commands := map[string][]string{}
	for _, a := range allowed {
		command, err := policy.ParseCommand(strings.TrimSuffix(a.command, ` ""`))
		switch {
		case slices.ContainsFunc(allowed, allowance{as: a.as, command: "ALL"}.isWithin):
			command = policy.All
		case err != nil || !isExact(a.command, command):
			d.noteInexact(host, a)
			continue
		case !strings.Contains(a.command, " "):
			d.note(host, "%s: %s may run %s with any arguments today, but the draft allows it only without arguments", a.rule.File, a.rule.Who, a.command)
		}
		commands[a.as] = append(commands[a.as], string(command))
	}

	var rules []policy.SudoRule
	for _, as := range lists.SortedKeys(commands) {
		rules = append(rules, policy.SudoRule{As: statement.Account(as), Commands: typed[policy.Command](lists.SortedSet(commands[as]))})
	}
	return rules
}

// isExact reports whether the parsed command means the same as the text that is written in sudoers. The two can differ,
// because the caller strips a trailing "" before parsing.
//
// For `/bin/x ""` that is harmless, because there "" just means "no arguments". For a command with arguments, such as
// `/bin/x y ""`, it changes the meaning.
func isExact(written string, command policy.Command) bool {
	return written == string(command) || !strings.Contains(string(command), " ")
}

func (d *Draft) noteInexact(host string, a allowance) {
	d.note(host, "%s: %s may run %s: list each exact command that is needed", a.rule.File, a.rule.Who, a.command)
}
