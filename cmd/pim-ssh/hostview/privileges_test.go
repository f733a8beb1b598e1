package hostview

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestStandingPrivilegeReportedByAHostIsParsedIntoItsFields(t *testing.T) {
	for item, want := range map[string]privilege{
		"group: alice: docker, equals root; seen since 2026-11-02; used 2026-11-20": {Kind: "group", Subject: "alice",
			Detail: "docker, equals root", Since: "2026-11-02", Seen: true, Used: "2026-11-20"},
		"sudo rule: alice: (ALL) ALL, in /etc/sudoers.d/aa, void while this host enforces; since 2026-01-02": {
			Kind: "sudo rule", Subject: "alice", Void: true,
			Detail: "(ALL) ALL, in /etc/sudoers.d/aa, void while this host enforces", Since: "2026-01-02"},
		"break-glass: breakglass: key: ssh-ed25519 SHA256:x safe; since 2026-01-02": {Kind: "key",
			Subject: "breakglass", Detail: "ssh-ed25519 SHA256:x safe", Since: "2026-01-02", BreakGlass: true},
		"and 12 more": {Kind: "unknown", Detail: "and 12 more"},
	} {
		if diff := cmp.Diff(want, parsePrivilege(item, statement.Enforcing), cmpopts.IgnoreUnexported(privilege{})); diff != "" {
			t.Errorf("%s: %s", item, diff)
		}
	}
}

// TestStandingPrivilegeSuggestsEquivalentEligibleRole on the host, to a person who has the privilege and is eligible.
func TestStandingPrivilegeSuggestsEquivalentEligibleRole(t *testing.T) {
	role := func(tier string, r policy.Role) policy.Role {
		r.Hosts = policy.Selector{Labels: map[string]string{"tier": tier}}
		r.Eligible = []policy.Name{"engineers"}
		return r
	}
	doc := &policy.Document{
		People: map[statement.Person]policy.PersonEntry{"alice": {Account: "alice"}, "bob": {Account: "bob"}},
		Groups: map[policy.GroupName][]statement.Person{"engineers": {"alice"}},
		Roles: map[statement.RoleName]policy.Role{
			"db-admin": role("db", policy.Role{Accounts: []statement.Account{"postgres"},
				Sudo: []policy.SudoRule{{As: "postgres", Commands: []policy.Command{policy.All}}}}),
			"alarm":  role("db", policy.Role{Groups: []policy.UnixGroup{"docker"}, Emergency: true}),
			"docker": role("db", policy.Role{Groups: []policy.UnixGroup{"docker"}}),
			"web": role("web", policy.Role{Sudo: []policy.SudoRule{{As: "root",
				Commands: []policy.Command{policy.All}}}}),
		},
	}
	for item, want := range map[string]string{
		"group: alice: docker, equals root":                        "pim-ssh request docker@db1",
		"group: alice: disk, equals root":                          "",
		"group: bob: docker, equals root":                          "", // nobody made him eligible
		"sudo rule: alice: (postgres) ALL, in /etc/sudoers":        "pim-ssh request db-admin@db1",
		"sudo rule: alice: (root) ALL, in /etc/sudoers":            "",
		"key: postgres: ssh-ed25519 SHA256:x y, in /x":             "pim-ssh request db-admin@db1",
		"setuid: /opt/x: mode 4755, of no package":                 "",
		"sudo rule: %ops: (postgres) /usr/bin/id, in /etc/sudoers": "pim-ssh request db-admin@db1",
	} {
		if got := replacement(doc, "db1", map[string]string{"tier": "db"},
			parsePrivilege(item, statement.Enforcing)); got != want {
			t.Errorf("%s: %q, want %q", item, got, want)
		}
	}
	if got := replacement(doc, "w1", map[string]string{"tier": "web"},
		parsePrivilege("uid 0: toor: x", statement.Enforcing)); got != "pim-ssh request web@w1" {
		t.Errorf("uid 0: %q", got)
	}
}

// TestThreat_CraftedPrivilegeTextCannotMarkItselfDisabled: somebody who was root for an hour leaves a key, an account
// or a rule behind, whose own text says that it gives nothing.
func TestThreat_CraftedPrivilegeTextCannotMarkItselfDisabled(t *testing.T) {
	const void = ", void while this host enforces"
	for item, counts := range map[string]bool{
		"sudo rule: alice: (ALL) ALL, in /etc/sudoers" +
			void: false,
		"password: postgres: SHA-512; roles reach it" + void +
			"; since 2026-01-02": false,
		"sudo rule: alice: (ALL) ALL, in /etc/sudoers": true,
		"key: root: ssh-ed25519 SHA256:x me" + void +
			", in /root/.ssh/authorized_keys; uid 0; since 2026-01-02": true,
		"key: root: ssh-ed25519 SHA256:x me" + void +
			"; used 2026-01-02, in /root/.ssh/authorized_keys; uid 0": true,
		"uid 0: toor: home /root, shell /bin/sh" + void +
			"; seen since 2026-01-02": true,
		"sudo rule: alice: (ALL) /bin/x" + void +
			", in /run/pim-ssh/sudoers.d/a; since 2026-01-02": true,
		"setuid: /opt/x" + void +
			": mode 4755, of no package": true,
		"break-glass: breakglass: key: ssh-ed25519 SHA256:x safe, in /etc/pim-ssh/breakglass; sudo; " +
			"since 2026-01-02": false,
	} {
		if p := parsePrivilege(item, statement.Enforcing); p.counts() != counts {
			t.Errorf("enforcing: %q counts: %t", item, p.counts())
		}
		// only an enforcing host makes anything void
		if p := parsePrivilege(item, statement.Observing); p.counts() == p.BreakGlass {
			t.Errorf("observing: %q counts: %t", item, p.counts())
		}
	}
}

func TestStandingPrivilegeCheckFailsForACloudAgentUntilItIsAccepted(t *testing.T) {
	for item, passes := range map[string]bool{"cloud agent: waagent: x": false, "accepted cloud agent: waagent: x": true} {
		p := parsePrivilege(item, statement.Enforcing)
		if err := (reported{privileges: []privilege{p}}).check(); (err == nil) != passes || !p.counts() {
			t.Errorf("%s: %v, listed: %t", item, err, p.counts())
		}
	}
}

func TestStandingPrivilegeCheckFailsIfTheFileScanWasIncomplete(t *testing.T) {
	p := parsePrivilege("unknown: files: the scan stopped", statement.Enforcing)
	if (reported{privileges: []privilege{p}}).check() == nil {
		t.Error("the check passes")
	}
}
