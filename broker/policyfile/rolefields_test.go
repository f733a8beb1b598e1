package policyfile

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// use is a role in testdata/good/every_field.yaml that sets a particular YAML key.
type use struct {
	name  statement.RoleName
	alone policy.Role // a role with only that key set
}

// usesOf returns the roles in every_field.yaml that set f's key to something other than the zero value.
func usesOf(t *testing.T, f roleField) []use {
	t.Helper()
	r := &reader{}
	roles, _ := r.Pairs(nodeAt(r.Parse(content(t, "testdata/good/every_field.yaml")), "roles"), "roles")
	var uses []use
	for _, role := range roles {
		if value := nodeAt(role.Value, f.key); value != nil {
			u := use{name: statement.RoleName(role.Key)}
			f.read(r, value, &u.alone)
			if !reflect.ValueOf(u.alone).IsZero() {
				uses = append(uses, u)
			}
		}
	}
	if len(uses) == 0 {
		t.Fatalf("no role of testdata/good/every_field.yaml has %s", f.key)
	}
	return uses
}

func TestEveryRoleFieldIsReadByExactlyOneYAMLKey(t *testing.T) {
	rowOf := map[string]string{}
	for _, f := range roleFields {
		for _, u := range usesOf(t, f) {
			for field, value := range reflect.ValueOf(u.alone).Fields() {
				if value.IsZero() {
					continue
				}
				if other := rowOf[field.Name]; other != "" && other != f.key {
					t.Errorf("both %s and %s read Role.%s", other, f.key, field.Name)
				}
				rowOf[field.Name] = f.key
			}
		}
	}
	for field := range reflect.TypeFor[policy.Role]().Fields() {
		if rowOf[field.Name] == "" {
			t.Errorf("policy.Role.%s has no row in roleFields", field.Name)
		}
	}
	for _, key := range slices.Concat(diffOrder, explainOrder, givesOrder) {
		if !slices.ContainsFunc(roleFields, func(f roleField) bool { return f.key == key }) {
			t.Errorf("an order names %s, which has no row", key)
		}
	}
}

// TestEveryRoleKeyIsWrittenDiffedAndExplained takes each key out of the roles that have it. Each tool must notice.
func TestEveryRoleKeyIsWrittenDiffedAndExplained(t *testing.T) {
	doc := withEveryField(t)
	explained := func(d *policy.Document, name statement.RoleName) string {
		q := Query{Policy: d, Name: name, Person: "on", Host: "web1", FormatTime: func(t, _ statement.Time) string { return t.String() }}
		return fmt.Sprint(Gives(q.Role()), q.Rules())
	}
	for _, f := range roleFields {
		for _, u := range usesOf(t, f) {
			less := doc.Sorted()
			changeRole(&less, u.name, func(r *policy.Role) {
				for field, value := range reflect.ValueOf(u.alone).Fields() {
					if !value.IsZero() {
						reflect.ValueOf(r).Elem().FieldByName(field.Name).SetZero()
					}
				}
			})
			if Write(&less) == Write(&doc) {
				t.Errorf("%s of %s is not written", f.key, u.name)
			}
			if len(Difference(&doc, &less)) == 0 || len(Difference(&less, &doc)) == 0 {
				t.Errorf("a change of %s of %s is not reported", f.key, u.name)
			}
			if explained(&less, u.name) == explained(&doc, u.name) && f.key != "root_equivalent" && f.key != "description" { // they change no grant
				t.Errorf("%s of %s is not explained", f.key, u.name)
			}
		}
	}
}

func TestPolicyRoundTripsThroughYAML(t *testing.T) {
	for _, name := range []string{"every_field", "lab", "sign_in", "smallest"} {
		want := goodFile(t, name)
		byHand := Write(&policy.Document{People: want.People, Groups: want.Groups, Stewards: want.Stewards,
			Operators: want.Operators, Auditors: want.Auditors, Brokers: want.Brokers, Console: want.Console,
			Breakglass: want.Breakglass, Alerts: want.Alerts, Issuers: want.Issuers, Machines: want.Machines,
			AuditorGroups: want.AuditorGroups, ListedKeysOnly: want.ListedKeysOnly, Recordings: want.Recordings,
			Page: want.Page, Archive: want.Archive, DailyBudget: want.DailyBudget}) +
			when(len(want.Roles) > 0, "roles:\n")
		for name, role := range want.Roles {
			byHand += fmt.Sprintf("  %s:\n    %s\n", name, strings.Join(RoleLines(role), "\n    "))
		}
		for _, written := range []string{Write(&want), byHand} {
			got, err := Read("written", []byte(written))
			if err != nil {
				t.Fatalf("%s: %v\n%s", name, err, written)
			}
			if diff := cmp.Diff(want, policy.Chain{}.Next(got, want.Expires), unindexed); diff != "" {
				t.Errorf("%s: %s", name, diff)
			}
		}
	}
}
