package draft

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/hostprivileges"
)

// hostWith returns a host with these sudo rules and accounts, plus the accounts root, alice and bob.
func hostWith(name string, rules []hostprivileges.SudoRule, accounts ...hostprivileges.Account) hostprivileges.Host {
	return hostprivileges.Host{Host: name, Format: hostprivileges.Format, Sudo: rules,
		Accounts: append(accounts, hostprivileges.Account{Name: "root"}, humanAccount("alice", 1001, "ops"), humanAccount("bob", 1002))}
}

func rules(who, as string, commands ...string) []hostprivileges.SudoRule {
	return []hostprivileges.SudoRule{{File: "sudoers", Who: who, As: []string{as}, Commands: commands}}
}

// roles describes each role in the draft: its name, its hosts, its eligible users, and "active" if anyone is preapproved.
func (d drafted) roles() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(d.doc.Roles)) {
		r := d.doc.Roles[name]
		text := fmt.Sprint(name, r.Hosts.Names, d.doc.Members(r.Eligible))
		if r.Active != nil {
			text += " active"
		}
		all = append(all, text)
	}
	return strings.Join(all, "; ")
}

func TestDraftedPolicyHasRolesAndUsersForEachHostsStandingAccess(t *testing.T) {
	shared := func(host, account string, comments ...string) hostprivileges.Host {
		return hostWith(host, rules(account, "ALL", "ALL"), hostprivileges.Account{Name: account, UID: 1000, Keys: keysOf(comments...)})
	}
	limited := humanAccount("carol", 1003)
	limited.Keys[0].Options = []string{`from="10.0.0.1"`}
	old := hostWith("db1", nil)
	old.Format = 0
	for sentence, c := range map[string]struct {
		hosts       []hostprivileges.Host
		roles, note string
	}{
		"three people in debian need approval": {[]hostprivileges.Host{shared("db1", "debian", "x@pc", "y@pc", "z@pc")},
			"login-debian[db1] [x y z]", "sudo_from: debian"},
		"so does one": {[]hostprivileges.Host{shared("db1", "rocky", "x@pc")}, "login-rocky[db1] [x]", "became the user x"},
		"a known key stays its person's, and a comment takes no name": {
			[]hostprivileges.Host{shared("db1", "deploy", "alice@laptop", "bob@pc")}, "login-deploy[db1] [alice bob-2]", ""},
		"two keys with one name open only their own hosts": {
			[]hostprivileges.Host{shared("db1", "ubuntu", "x@1"), shared("db2", "ubuntu", "x@2")},
			"login-ubuntu-db1[db1] [x]; login-ubuntu-db2[db2] [x-2]", ""},
		"one user on each host": {[]hostprivileges.Host{shared("db1", "deploy", "x@pc"), shared("db2", "deploy", "y@pc")},
			"login-deploy-db1[db1] [x]; login-deploy-db2[db2] [y]", ""},
		"a program with two keys is a service": {[]hostprivileges.Host{shared("db1", "ansible", "awx@old", "awx@new")},
			"ansible[db1] [] active", ""},
		"an account with the keys of two others is shared": {
			[]hostprivileges.Host{shared("db1", "a-team", "alice@laptop", "bob@laptop")}, "login-a-team[db1] [alice bob]", "--user a-team"},
		"one with unknown keys may be": {[]hostprivileges.Host{shared("db1", "team", "x@pc", "y@pc")},
			"sudo-team[db1] [team]", "if it is a shared account, use --service team"},
		"equal rules make one role, however they are written": {[]hostprivileges.Host{
			hostWith("db1", slices.Concat(rules("alice", "root", "/bin/a x"), rules("alice", "ALL", "/bin/b x"))),
			hostWith("db2", rules("#1001", "root", "/bin/b x", "/bin/a x"))}, "sudo-alice[db1 db2] [alice]", ""},
		"also for several people": {[]hostprivileges.Host{
			hostWith("db1", slices.Concat(rules("alice", "ALL", "ALL"), rules("bob", "root", "/bin/a x", "ALL")))},
			"sudo-root[db1] [alice bob]", ""},
		"a rule that a group gives too makes none": {[]hostprivileges.Host{
			hostWith("db1", slices.Concat(rules("alice", "root", "/bin/a x"), rules("%ops", "root", "ALL")))}, "sudo-ops[db1] [alice]", ""},
		"a sudoer's only key has options": {[]hostprivileges.Host{hostWith("db1", rules("carol", "root", "ALL"), limited)},
			"", "none of the keys of carol can be used"},
		"a host of the last release": {[]hostprivileges.Host{old}, "", "upgrade it"},
	} {
		if d := draftOf(t, c.hosts...); d.roles() != c.roles || !strings.Contains(d.text, c.note) {
			t.Errorf("%s: the roles are %q, want %q and the note %q:\n%s", sentence, d.roles(), c.roles, c.note, d.text)
		}
	}
}

func TestDraftedPolicyExemptsKeysThatHaveAForcedCommand(t *testing.T) {
	for sentence, c := range map[string]struct {
		comment      string
		options      []string
		exempt, note string
	}{
		"a backup": {"job", []string{"restrict", `command="pg_dump \"a b\""`}, `pg_dump "a b" from `, ""},
		"from one address": {"job", []string{`FROM="10.0.0.5"`, `command="dump"`, "no-pty", "no-port-forwarding"},
			"dump from 10.0.0.5", ""},
		"no command":     {"job", []string{"restrict"}, "", "has no forced command"},
		"an end":         {"job", []string{`command="dump"`, `expiry-time="20200101"`}, "", "restrict it by expiry-time"},
		"a CA":           {"job", []string{`command="dump"`, "cert-authority"}, "", "restrict it by cert-authority"},
		"a person's key": {"bob@laptop", []string{`command="dump"`}, "", "it belongs to bob"},
	} {
		postgres := hostprivileges.Account{Name: "postgres", UID: 110, Keys: keysOf(c.comment)}
		postgres.Keys[0].Options = c.options
		d := draftOf(t, hostWith("db1", rules("alice", "postgres", "ALL"), postgres))
		var exempt string
		for _, k := range d.settings.ExemptKeys {
			if k.Account == "postgres" && k.Key == postgres.Keys[0].Key {
				exempt += k.Command + " from " + k.From
			}
		}
		if exempt != c.exempt || !strings.Contains(d.text, c.note) {
			t.Errorf("%s: %q is exempt, want %q and the note %q:\n%s", sentence, exempt, c.exempt, c.note, d.text)
		}
	}
}
