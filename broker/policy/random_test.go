package policy

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"pim-ssh/broker/statement"
)

// Few names to choose from, so that two random documents often have much in common.
var (
	somePeople   = []statement.Person{"alice", "bob", "carol", "dave", "erin"}
	someGroups   = []GroupName{"engineers", "approvers", "on-call"}
	someAccounts = []statement.Account{"root", "postgres", "deploy"}
	someCommands = []Command{"/usr/bin/id", "/usr/bin/id -u", "/usr/bin/systemctl restart postgresql",
		"/bin/setfacl -m u:a:rx,g:b:r --x=/srv"}
	someKeys = keys("a", "b", "c", "d", "e", "f", "g", "h")
)

func keys(names ...string) []statement.Key {
	var made []statement.Key
	for _, name := range names {
		made = append(made, key("world-"+name))
	}
	return made
}

// subset draws a sorted subset.
func subset[T ~string](t *rapid.T, from []T, least int, what string) []T {
	list := rapid.SliceOfNDistinct(rapid.SampledFrom(from), least, len(from), rapid.ID[T]).Draw(t, what)
	slices.Sort(list)
	return list
}

// drawDocument draws a mostly valid document: names exist and have valid grammar, but quorums, thresholds, keys,
// accounts and durations are random, so that Check refuses some.
func drawDocument(t *rapid.T) Document {
	d := Document{V: rapid.IntRange(OldestVersion, Version).Draw(t, "version"), Kind: statement.KindPolicy, Revision: 1,
		Expires: 1_800_000_000,
		People:  map[statement.Person]PersonEntry{}, Groups: map[GroupName][]statement.Person{},
		Roles: map[statement.RoleName]Role{}}
	people := subset(t, somePeople, 1, "people")
	for i, person := range people {
		held := []statement.Key{someKeys[i]}
		if rarely(t, "odd keys") {
			held = subset(t, someKeys, 0, "keys")
		}
		account := statement.Account(person)
		if rarely(t, "odd account") {
			account = rapid.SampledFrom(append(slices.Clone(someAccounts), "alice")).Draw(t, "account")
		}
		d.People[person] = PersonEntry{Keys: held, Account: account}
	}
	names := make([]Name, 0, len(people))
	for _, person := range people {
		names = append(names, Name(person))
	}
	for _, group := range subset(t, someGroups, 0, "groups") {
		d.Groups[group] = subset(t, people, 1, "group")
		names = append(names, Name(group))
	}
	d.Stewards = Stewards{Threshold: 1, People: subset(t, people, 1, "stewards")}
	if rarely(t, "odd stewards") {
		d.Stewards = Stewards{Threshold: rapid.IntRange(0, 3).Draw(t, "threshold"),
			People: subset(t, people, 0, "stewards")}
	}
	d.Operators = subset(t, people, 1, "operators")
	d.Auditors = subset(t, people, 1, "auditors")
	d.Brokers = map[statement.BrokerName]Broker{"b1": {Address: "b1:7443", Identity: key("b1"), CA: key("b1-ca"),
		Log: key("b1-log")}}
	for i := range rapid.IntRange(0, 2).Draw(t, "roles") {
		role := drawConditions(t, drawRole(t, names), names)
		if d.V > 2 {
			role = drawGroups(t, role)
		}
		if d.V > 3 {
			role = drawOnFinding(t, role)
		}
		d.Roles[statement.RoleName(fmt.Sprintf("role-%d", i))] = role
	}
	if d.V > 3 {
		drawBreakglass(t, &d)
	}
	return d.Sorted()
}

func drawRole(t *rapid.T, names []Name) Role {
	r := Role{
		Hosts: rapid.SampledFrom([]Selector{{Any: true}, {Names: []statement.HostName{"db1", "web1"}},
			{Labels: map[string]string{"tier": "db"}},
			{Labels: map[string]string{"tier": "web", "site": "a"}}}).Draw(t, "hosts"),
		Accounts: subset(t, someAccounts, 0, "accounts"),
		Eligible: subset(t, names, 1, "eligible"),
		Longest:  statement.Seconds(rapid.SampledFrom([]int{20, 3600, 14400}).Draw(t, "longest")),
		Default:  10,
		Pending:  statement.Seconds(rapid.SampledFrom([]int{60, 86400}).Draw(t, "pending")),
		Offline: rapid.SampledFrom([]Offline{{Mode: OfflineStrict}, {OfflineGrace, 900}, {OfflineGrace, 60},
			{Mode: OfflineWindow}}).Draw(t, "offline"),
	}
	if rarely(t, "odd role") {
		r.Hosts = Selector{}
		r.Default = 3600
	}
	for _, account := range subset(t, someAccounts, 0, "sudo") {
		commands := []Command{All}
		if rapid.Bool().Draw(t, "limited") {
			commands = subset(t, someCommands, 1, "commands")
		}
		r.Sudo = append(r.Sudo, SudoRule{As: account, Commands: commands})
	}
	r.Approvals = Approvals{None: true}
	if rapid.Bool().Draw(t, "approved") {
		r.Approvals = Approvals{Count: rapid.IntRange(1, 2).Draw(t, "count"), From: subset(t, names, 1, "from")}
	}
	return r
}

func rarely(t *rapid.T, what string) bool { return rapid.IntRange(0, 19).Draw(t, what) == 13 }

// TestRandomPoliciesRoundTripThroughEncodeAndParse parses each draft, compares it with the document, and drafts it
// again to the same bytes.
func TestRandomPoliciesRoundTripThroughEncodeAndParse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		doc := drawDocument(t)
		payload, err := Draft(doc)
		if err != nil {
			var problems Problems
			if !errors.As(err, &problems) || doc.Check() == nil {
				t.Fatalf("refused for no stated problem: %v", err)
			}
			return
		}
		again, err := Parse(payload)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(&doc, again, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(Document{})); diff != "" {
			t.Fatal(diff)
		}
		redrafted, err := Draft(*again)
		if err != nil || string(redrafted) != string(payload) {
			t.Fatalf("%v: a second spelling:\n%s\n%s", err, payload, redrafted)
		}
	})
}

// TestRandomValidPoliciesNeverLockUsersOut checks every document that passes Check against a second, simple version of
// the rules.
func TestRandomValidPoliciesNeverLockUsersOut(t *testing.T) {
	accepted := 0
	rapid.Check(t, func(t *rapid.T) {
		doc := drawDocument(t)
		if doc.Check() != nil {
			return
		}
		accepted++
		owner := map[statement.Key]statement.Person{}
		home := map[statement.Account]statement.Person{}
		for person, entry := range doc.People {
			if len(entry.Keys) == 0 || home[entry.Account] != "" || entry.Account == "root" {
				t.Fatalf("%s cannot act or shares the account %s", person, entry.Account)
			}
			home[entry.Account] = person
			for _, k := range entry.Keys {
				if owner[k] != "" {
					t.Fatalf("%s and %s share a key", person, owner[k])
				}
				owner[k] = person
			}
		}
		if n := doc.Stewards.Threshold; n < 1 || n > len(doc.Stewards.People) {
			t.Fatalf("%d of %d stewards", n, len(doc.Stewards.People))
		}
		for name, role := range doc.Roles {
			checkRoleNaively(t, doc, string(name), role, home)
		}
	})
	t.Logf("%d documents accepted", accepted)
	if accepted == 0 {
		t.Error("no document was ever accepted, so nothing was tried")
	}
}

func checkRoleNaively(t *rapid.T, doc Document, name string, role Role, home map[statement.Account]statement.Person) {
	mean := func(names []Name) map[statement.Person]bool {
		people := map[statement.Person]bool{}
		for _, n := range names {
			if _, is := doc.People[statement.Person(n)]; is {
				people[statement.Person(n)] = true
			}
			for _, member := range doc.Groups[GroupName(n)] {
				people[member] = true
			}
		}
		return people
	}
	for asker := range mean(role.Eligible) {
		others := mean(role.Approvals.From)
		delete(others, asker)
		if !role.Approvals.None && (role.Approvals.Count < 1 || len(others) < role.Approvals.Count) {
			t.Fatalf("%s can ask for %s, which needs %d of %v", asker, name, role.Approvals.Count, others)
		}
	}
	for _, rule := range role.Sudo {
		if home[rule.As] != "" {
			t.Fatalf("%s runs as %s's own account", name, home[rule.As])
		}
	}
	if role.Default > role.Longest || role.Default < 1 {
		t.Fatalf("%s lasts %d of %d", name, role.Default, role.Longest)
	}
	if !role.Hosts.Any && len(role.Hosts.Names)+len(role.Hosts.Labels) == 0 {
		t.Fatalf("%s selects nothing", name)
	}
}
