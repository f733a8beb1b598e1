package policyfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	canonical "encoding/json/v2"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

const (
	hour                     = statement.Seconds(3600)
	christmas statement.Time = 1798113600 // 2026-12-24T12:00:00Z
)

var onlyDB1 = &policy.Selector{Names: []statement.HostName{"db1"}}

// key returns a different key for each name. Nobody can sign with it.
func key(name string) statement.Key {
	sum := sha256.Sum256([]byte(name))
	blob := append([]byte("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20"), sum[:]...)
	return statement.Key("ssh-ed25519 " + base64.StdEncoding.EncodeToString(blob))
}

// goodFile reads a file of testdata/good as a first revision.
func goodFile(t *testing.T, name string) policy.Document {
	t.Helper()
	doc, err := Read(name, content(t, "testdata/good/"+name+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	return policy.Chain{}.Next(doc, 1_800_000_000)
}

func example(t *testing.T) policy.Document {
	d := goodFile(t, "lab")
	d.People["bob"] = policy.PersonEntry{Keys: []statement.Key{key("bob")}, Account: "bob"}
	return d
}

func withEveryField(t *testing.T) policy.Document { return goodFile(t, "every_field") }

func withBreakglass(t *testing.T) policy.Document {
	d := example(t)
	d.Breakglass = &policy.Breakglass{Needed: 2, Longest: 4 * hour, Delay: hour,
		Custodians: map[policy.CustodianName]statement.Key{"c1": key("c1"), "c2": key("c2"), "c3": key("c3")}}
	return d
}

func changingBreakglass(change func(*policy.Breakglass)) func(*policy.Document) {
	return func(d *policy.Document) { change(d.Breakglass) }
}

func setCustodian(name policy.CustodianName, key statement.Key) func(*policy.Document) {
	return func(d *policy.Document) { d.Breakglass.Custodians[name] = key }
}

func changeRole(d *policy.Document, name statement.RoleName, change func(*policy.Role)) {
	role := d.Roles[name]
	change(&role)
	d.Roles[name] = role
}

func encode(t *testing.T, doc *policy.Document) []byte {
	payload, err := canonical.Marshal(doc, canonical.Deterministic(true))
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

// TestPolicyDiffDescribesBreakGlassChanges changes a section with two of c1, c2 and c3.
func TestPolicyDiffDescribesBreakGlassChanges(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*policy.Document)
		want   []string
	}{
		"gone": {func(d *policy.Document) { d.Breakglass = nil },
			[]string{"break-glass is removed: custodians can no longer log in"}},
		"one custodian replaces another": {
			changingBreakglass(func(b *policy.Breakglass) { delete(b.Custodians, "c1"); b.Custodians["c4"] = key("c4") }),
			[]string{"c1 is no longer a custodian, with the key " + describeKey(key("c1")),
				"c4 becomes a custodian, with the key " + describeKey(key("c4"))}},
		"one more custodian": {setCustodian("c4", key("c4")),
			[]string{"c4 becomes a custodian, with the key " + describeKey(key("c4")),
				"break-glass requires 2 of 4 custodians, was 2 of 3"}},
		"another key": {setCustodian("c2", key("new")),
			[]string{"custodian c2 has the key " + describeKey(key("new")) + ", was " + describeKey(key("c2"))}},
		"a key that somebody worked with": {
			func(d *policy.Document) {
				d.People["bob"] = policy.PersonEntry{Keys: []statement.Key{key("new")}, Account: "bob"}
				setCustodian("c2", key("bob"))(d)
			},
			[]string{"bob signs with the key " + describeKey(key("new")),
				"bob no longer signs with the key " + describeKey(key("bob")),
				"custodian c2 has the key " + describeKey(key("bob")) + ", was " + describeKey(key("c2")) +
					"; until now bob used it for daily work"}},
		"all of them needed": {changingBreakglass(func(b *policy.Breakglass) { b.Needed = 3 }),
			[]string{"break-glass requires 3 of 3 custodians, was 2 of 3"}},
		"longer, and sooner": {changingBreakglass(func(b *policy.Breakglass) {
			b.Longest = 8 * hour
			b.Delay = 60
		}),
			[]string{"a break-glass session lasts at most 8h, was 4h",
				"a revision signed by custodians instead of stewards takes effect after 1m, was 1h"}},
	} {
		t.Run(what, func(t *testing.T) {
			old := withBreakglass(t)
			changed := withBreakglass(t)
			test.change(&changed)
			if diff := cmp.Diff(test.want, Difference(&old, &changed)); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

func TestPolicyDiffDescribesEachChangeAndItsEffectOnAccess(t *testing.T) {
	for what, test := range map[string]struct {
		change func(*policy.Document)
		want   []string
	}{
		"nothing": {func(*policy.Document) {}, nil},
		"only the number of the revision": {func(d *policy.Document) {
			d.Revision = 7
			d.Previous = strings.Repeat("0a", 32)
		},
			nil},
		"an approver leaves the group": {
			func(d *policy.Document) { d.Groups["approvers"] = []statement.Person{"carol", "gwen"} },
			[]string{"bob leaves group approvers", "bob can no longer approve db-admin",
				"bob can no longer approve root"}},
		"the same people by another name": {
			func(d *policy.Document) {
				d.Groups["dba"] = []statement.Person{"alice", "erin"}
				changeRole(d, "db-admin", func(r *policy.Role) { r.Eligible = []policy.Name{"dba"} })
			},
			[]string{"group dba is new", "alice joins group dba", "erin joins group dba",
				"db-admin can be requested by dba, was engineers"}},
		"a weaker quorum": {
			func(d *policy.Document) { changeRole(d, "root", func(r *policy.Role) { r.Approvals.Count = 1 }) },
			[]string{"root requires 1 approval from approvers, was 2 approvals from approvers"}},
		"no quorum at all": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) { r.Approvals = policy.Approvals{None: true} })
			},
			[]string{"bob can no longer approve db-admin", "carol can no longer approve db-admin",
				"gwen can no longer approve db-admin",
				"db-admin requires no approval, was 1 approval from approvers",
				"db-admin is granted without approval for a security key with a touch only"}},
		"an account that ssh refuses": {
			func(d *policy.Document) {
				changeRole(d, "root", func(r *policy.Role) { r.Accounts = append(r.Accounts, "o'neil") })
			},
			[]string{"root now logs in as o'neil (ssh refuses this name on its command line: see pim-ssh policy check)"}},
		"wider hosts": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) { r.Hosts = policy.Selector{Any: true} })
			},
			[]string{"db-admin applies to any host, was hosts with tier=db"}},
		"a wider sudo rule": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) { r.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}} })
			},
			[]string{"db-admin no longer runs as postgres: ALL", "db-admin now runs as root: ALL",
				"db-admin no longer runs as root: /usr/bin/systemctl restart postgresql"}},
		"another steward": {
			func(d *policy.Document) {
				d.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"dave", "mallory"}}
			},
			[]string{"mallory becomes a steward", "2 stewards must sign a revision, was 1"}},
		"break-glass": {
			func(d *policy.Document) { d.Breakglass = withBreakglass(t).Breakglass },
			[]string{"break-glass is new: custodians can log in when nothing else works",
				"c1 becomes a custodian, with the key " + describeKey(key("c1")),
				"c2 becomes a custodian, with the key " + describeKey(key("c2")),
				"c3 becomes a custodian, with the key " + describeKey(key("c3")),
				"break-glass requires 2 of 3 custodians", "a break-glass session lasts at most 4h",
				"a revision signed by custodians instead of stewards takes effect after 1h"}},
		"a console that is shut": {func(d *policy.Document) { d.Console = policy.ConsoleRefuses },
			[]string{"root's password no longer works on the console of any enforcing host"}},
		"a key changed": {
			func(d *policy.Document) {
				d.People["bob"] = policy.PersonEntry{Keys: []statement.Key{key("new")}, Account: "bob"}
			},
			[]string{"bob signs with the key " + describeKey(key("new")), "bob no longer signs with the key " +
				describeKey(key("bob"))}},
		"a person gone": {
			func(d *policy.Document) { delete(d.People, "mallory") },
			[]string{"mallory is removed, with the account mallory", "mallory no longer signs with the key " +
				describeKey(example(t).People["mallory"].Keys[0])}},
		"a role gone": {
			func(d *policy.Document) { delete(d.Roles, "web-deploy") },
			[]string{"role web-deploy is removed", "alice can no longer request web-deploy",
				"erin can no longer request web-deploy"}},
		"a role new": {
			func(d *policy.Document) { d.Roles["web-again"] = d.Roles["web-deploy"] },
			[]string{"role web-again is new", "alice can now request web-again", "erin can now request web-again",
				"web-again applies to hosts with tier=web",
				"web-again now logs in as deploy", "web-again requires no approval", "web-again lasts at most 8h",
				"web-again lasts by default 1h",
				"web-again lets a request wait at most 1d", "web-again lets a host that cannot reach a broker start sessions for 15m",
				"web-again is granted without approval for any key"}},
		"eligibility that ends": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) {
					r.Eligible = []policy.Name{"alice"}
					r.Dated = []policy.Eligibility{{Who: "erin", Until: christmas},
						{Who: "mallory", Until: christmas, Hosts: onlyDB1}}
				})
			},
			[]string{"erin can now request db-admin until 2026-12-24T12:00:00Z, was unrestricted",
				"mallory can now request db-admin until 2026-12-24T12:00:00Z on the hosts db1",
				"db-admin can be requested by alice, erin until 2026-12-24T12:00:00Z, mallory until " +
					"2026-12-24T12:00:00Z on the hosts db1, was engineers"}},
		"eligibility beside a wider one": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) { r.Dated = []policy.Eligibility{{Who: "erin", Until: christmas}} })
			},
			[]string{"db-admin can be requested by engineers, erin until 2026-12-24T12:00:00Z, was engineers"}},
		"an active assignment": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "mallory", Hosts: onlyDB1}} })
			},
			[]string{"mallory is now preapproved for db-admin on the hosts db1",
				"db-admin can be requested by engineers, mallory on the hosts db1 without approval, was engineers"}},
		"two groups must agree": {
			func(d *policy.Document) {
				changeRole(d, "db-admin", func(r *policy.Role) { r.And = []policy.Part{{Count: 1, From: []policy.Name{"mallory"}}} })
			},
			[]string{"mallory can now approve db-admin",
				"db-admin requires 1 approval from approvers and 1 approval from mallory, was 1 approval from approvers"}},
		"a weaker key opens it": {
			func(d *policy.Document) {
				changeRole(d, "web-deploy", func(r *policy.Role) { r.Factors = policy.Factors{Ask: policy.TOTP, Fresh: 900} })
			},
			[]string{"web-deploy requires requesters to use a TOTP code", "web-deploy accepts the same TOTP code for 15m"}},
	} {
		t.Run(what, func(t *testing.T) {
			old := example(t)
			changed := example(t)
			test.change(&changed)
			if diff := cmp.Diff(test.want, Difference(&old, &changed)); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

func TestPolicyDiffAgainstNoPolicyListsEverything(t *testing.T) {
	doc := example(t)
	all := strings.Join(Difference(nil, &doc), "\n")
	for _, word := range []string{"alice is new", "dave becomes a steward", "1 steward must sign",
		"broker b1 is at b1:7443", "bob can now approve root"} {
		if !strings.Contains(all, word) {
			t.Errorf("%q is missing from\n%s", word, all)
		}
	}
	if len(Difference(&doc, nil)) == 0 || len(Difference(nil, nil)) != 0 {
		t.Error("no policy and a policy are not distinguished")
	}
}

// TestPolicyDiffIsEmptyOnlyForIdenticalRandomPolicies mixes the fields of all roles, and sections of two documents.
// Difference must be empty only for documents with the same bytes.
func TestPolicyDiffIsEmptyOnlyForIdenticalRandomPolicies(t *testing.T) {
	sources := []policy.Document{withEveryField(t), withBreakglass(t)}
	var roles []policy.Role
	for _, name := range slices.Sorted(maps.Keys(sources[0].Roles)) {
		roles = append(roles, sources[0].Roles[name])
	}
	rapid.Check(t, func(r *rapid.T) {
		old := sources[0].Sorted()
		changed := sources[0].Sorted()
		role := rapid.SampledFrom(roles).Draw(r, "role")
		old.Roles["mixed"] = role
		for range rapid.IntRange(0, 3).Draw(r, "changes") {
			i := rapid.IntRange(0, reflect.TypeOf(role).NumField()-1).Draw(r, "field")
			reflect.ValueOf(&role).Elem().Field(i).Set(reflect.ValueOf(rapid.SampledFrom(roles).Draw(r, "from")).Field(i))
		}
		role.PlainKey = (role.PlainKey && role.NeedsNoApproval()) || (old.Roles["mixed"].PlainKey && !role.NeedsNoApproval())
		changed.Roles["mixed"] = role
		sections := []string{"", "", "", "People", "Groups", "Stewards", "Operators", "Auditors", "Console", "Breakglass"}
		if section := rapid.SampledFrom(sections).Draw(r, "section"); section != "" {
			reflect.ValueOf(&changed).Elem().FieldByName(section).Set(reflect.ValueOf(sources[1]).FieldByName(section))
		}
		before := encode(t, &old)
		after := encode(t, &changed)
		if lines := Difference(&old, &changed); (len(lines) == 0) != bytes.Equal(before, after) {
			r.Fatalf("reported %q between\n%s\n%s", lines, before, after)
		}
	})
}
