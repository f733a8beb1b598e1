package policy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestExamplePolicyIsValid(t *testing.T) {
	doc := example()
	if err := doc.Check(); err != nil {
		t.Fatal(err)
	}
}

// TestThreat_PolicyThatLocksUsersOutIsRefused has documents that only a program could produce, in which nobody could
// act or a quorum is not what it seems. Mistakes that people can write are in policyfile/testdata/bad.
func TestThreat_PolicyThatLocksUsersOutIsRefused(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*Document)
		want   string
	}{
		"quorum 0": {changingRole("root", func(r *Role) { r.Approvals.Count = 0 }),
			"roles.root.approvals.count: is 0"},
		"quorum below 0": {changingRole("root", func(r *Role) { r.Approvals.Count = -1 }),
			"roles.root.approvals.count: is -1"},
		"no approvals written": {changingRole("root", func(r *Role) { r.Approvals = Approvals{} }),
			"roles.root.approvals.count: is 0"},
		"none and a quorum": {changingRole("root", func(r *Role) { r.Approvals.None = true }),
			"roles.root.approvals: must be either none"},
		"quorum no one can reach": {changingRole("root", func(r *Role) { r.Approvals.Count = 4 }),
			"from covers only 3 users"},
		"quorum an approver lacks": {changingRole("root", func(r *Role) { r.Approvals.Count = 3 }),
			"when bob is the requester, at most 2 can be given"},
		"one person under two names": {changingRole("db-admin", func(r *Role) {
			r.Approvals = Approvals{Count: 4, From: []Name{"approvers", "bob"}}
		}), "from covers only 3 users"},
		"last steward removed": {func(d *Document) { d.Stewards.People = nil }, "stewards.people: names no user"},
		"stewards out of reach": {func(d *Document) { d.Stewards.Threshold = 2 },
			"stewards.threshold: is 2, but people lists only 1"},
		"stewards nobody needs": {func(d *Document) { d.Stewards.Threshold = 0 }, "stewards.threshold: is 0"},
		"a steward who left": {func(d *Document) { delete(d.People, "dave") },
			`stewards.people.dave: "dave" is not listed under people`},
		"a steward without keys": {func(d *Document) { d.People["dave"] = PersonEntry{Account: "dave"} },
			"people.dave.keys: dave has no key"},
		"last operator removed": {func(d *Document) { d.Operators = nil }, "operators: names no user"},
		"last auditor removed":  {func(d *Document) { d.Auditors = nil }, "auditors: names no user"},
		"last broker removed":   {func(d *Document) { d.Brokers = nil }, "brokers: is empty"},
		"everybody removed":     {func(d *Document) { d.People = nil }, "people: is empty"},
		"a second account of one person for self-approval": {
			func(d *Document) { d.People["bob2"] = PersonEntry{Keys: d.People["bob"].Keys, Account: "bob2"} },
			"two users cannot share a key"},
		"one account for two people": {func(d *Document) {
			d.People["bob"] = PersonEntry{Keys: d.People["bob"].Keys, Account: "alice"}
		}, "already the account of alice"},
		"an account called root": {func(d *Document) {
			d.People["bob"] = PersonEntry{Keys: d.People["bob"].Keys, Account: "root"}
		}, "root is uid 0"},
		"an account a role gives": {func(d *Document) {
			d.People["bob"] = PersonEntry{Keys: d.People["bob"].Keys, Account: "deploy"}
		}, "granted by role web-deploy"},
		"no account": {func(d *Document) { d.People["bob"] = PersonEntry{Keys: d.People["bob"].Keys, Account: ""} },
			"people.bob.account"},
		"a certificate as a key": {func(d *Document) {
			d.People["bob"] = PersonEntry{Keys: []statement.Key{"ssh-ed25519-cert-v01@openssh.com AAAA"}, Account: "bob"}
		}, "people.bob.keys"},
		"an empty selector": {changingRole("root", func(r *Role) { r.Hosts = Selector{} }), "selects no host"},
		"an empty label": {changingRole("root", func(r *Role) {
			r.Hosts = Selector{Labels: map[string]string{"": ""}}
		}), "roles.root.hosts.labels"},
		"any host and a name": {changingRole("root", func(r *Role) {
			r.Hosts.Names = []statement.HostName{"db1"}
		}), "exactly one of"},
		"nobody eligible": {changingRole("root", func(r *Role) { r.Eligible = nil }),
			"is empty: list the users or groups who may request this role"},
		"an unknown permission": {changingRole("root", func(r *Role) { r.Permit = []Permission{"user-rc"} }),
			"must be port-forwarding"},
		"no longest": {changingRole("root", func(r *Role) { r.Longest = 0 }), "roles.root.longest"},
		"a window of eight days": {changingRole("root", func(r *Role) { r.Longest = 8 * statement.Day }),
			"roles.root.longest"},
		"a default below zero": {changingRole("root", func(r *Role) { r.Default = -1 }), "roles.root.default"},
		"a default over longest": {changingRole("root", func(r *Role) { r.Default = r.Longest + 1 }),
			"roles.root.default"},
		"no pending": {changingRole("root", func(r *Role) { r.Pending = 0 }), "roles.root.pending"},
		"no offline mode": {changingRole("root", func(r *Role) { r.Offline = Offline{} }),
			"roles.root.offline"},
		"an unknown offline mode": {changingRole("root", func(r *Role) { r.Offline = Offline{Mode: "forever"} }),
			"roles.root.offline"},
		"grace without a duration": {changingRole("root", func(r *Role) { r.Offline = Offline{Mode: OfflineGrace} }),
			"roles.root.offline"},
		"strict with a grace": {changingRole("root", func(r *Role) { r.Offline.Grace = 5 }),
			"roles.root.offline"},
		"a command with a wildcard": {changingRole("root", func(r *Role) {
			r.Sudo = []SudoRule{{"root", []Command{"/usr/bin/*"}}}
		}), "roles.root.sudo.root.commands"},
		"a sudo rule for nothing": {changingRole("root", func(r *Role) { r.Sudo = []SudoRule{{"root", nil}} }),
			"commands: is empty"},
		"sudo as every account": {changingRole("root", func(r *Role) {
			r.Sudo = []SudoRule{{"ALL", []Command{All}}}
		}), "roles.root.sudo.ALL"},
		"next version": {func(d *Document) { d.V = Version + 1 }, fmt.Sprint("v: is ", Version+1)},
		"another kind": {func(d *Document) { d.Kind = statement.KindRequest }, "kind: is"},
		"revision 0":   {func(d *Document) { d.Revision = 0 }, "revision: must be at least 1"},
		"a first one with a parent": {func(d *Document) { d.Previous = strings.Repeat("ab", 32) },
			"previous: must be empty"},
		"a second one without":   {func(d *Document) { d.Revision = 2 }, "previous: must be the hash of revision 1"},
		"no expiry":              {func(d *Document) { d.Expires = 0 }, "expires: is missing or invalid"},
		"an expiry in year 9999": {func(d *Document) { d.Expires = 253402300000 }, "expires: is missing or invalid"},
	} {
		t.Run(what, func(t *testing.T) {
			doc := example()
			test.change(&doc)
			err := doc.Check()
			var problems Problems
			if !errors.As(err, &problems) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %s", err, test.want)
			}
			if _, err := Draft(doc); err == nil {
				t.Error("was drafted")
			}
		})
	}
}

func changingRole(name statement.RoleName, change func(*Role)) func(*Document) {
	return func(d *Document) { changeRole(d, name, change) }
}

func TestBrokerAddressMustBeCanonicalHostAndPort(t *testing.T) {
	for address, want := range map[string]bool{
		"b1:7443": true, "b1.example.org:1": true, "192.0.2.7:65535": true, "[2001:db8::3]:7443": true,
		"": false, "b1": false, ":7443": false, "b1:": false, "b1:0": false, "b1:65536": false, "b1:07443": false,
		"b1:+1": false, "b1:x": false,
		"2001:db8::3:7443": false, "[192.0.2.7]:7443": false, "[2001:db8:0::3]:7443": false,
		"[fe80::1%eth0]:7443": false, "[b1]:7443": false,
		"https://b1:7443": false, "b1:7443/": false, "b1 :7443": false, "B1:7443": false, "-b1:7443": false,
		"192.0.2:7443": false,
	} {
		if Dialable(address) != want {
			t.Errorf("%q: want %v", address, want)
		}
	}
}

// TestCheckRefusesUnsortedLists also checks that Draft sorts a copy.
func TestCheckRefusesUnsortedLists(t *testing.T) {
	doc := example()
	doc.Groups["approvers"] = []statement.Person{"gwen", "bob", "carol"}
	if err := doc.Check(); err == nil || !strings.Contains(err.Error(), "lists must be sorted") {
		t.Errorf("unsorted: %v", err)
	}
	if _, err := Draft(doc); err != nil {
		t.Errorf("Draft did not sort: %v", err)
	}
	if doc.Groups["approvers"][0] != "gwen" {
		t.Error("Draft sorted the caller's own document")
	}
	doc.Groups["approvers"] = []statement.Person{"bob", "bob", "carol", "gwen"}
	if _, err := Draft(doc); err == nil || !strings.Contains(err.Error(), "is listed twice") {
		t.Errorf("twice: %v", err)
	}
}
