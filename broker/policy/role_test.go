package policy

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/statement"
)

// TestPolicyFixtureSetsEveryRoleField fails if withEveryField lacks a field of Role, so that the tests below cover new
// fields.
func TestPolicyFixtureSetsEveryRoleField(t *testing.T) {
	d := withEveryField()
	if err := d.Check(); err != nil {
		t.Fatal(err)
	}
	fieldsSet := map[string]bool{}
	for _, role := range d.Roles {
		value := reflect.ValueOf(role)
		for i := range value.NumField() {
			if !value.Field(i).IsZero() {
				fieldsSet[value.Type().Field(i).Name] = true
			}
		}
	}
	for i := range reflect.TypeFor[Role]().NumField() {
		if name := reflect.TypeFor[Role]().Field(i).Name; !fieldsSet[name] {
			t.Errorf("no role of the fixture says %s", name)
		}
	}
}

// TestEachNewerRoleFieldRequiresItsPolicyFormatVersion fails if a field that is not of the oldest version has no row in
// roleFields: a document would claim a version whose readers do not know the field.
func TestEachNewerRoleFieldRequiresItsPolicyFormatVersion(t *testing.T) {
	released := map[string]int{"Groups": 3, "RootEquivalent": 3, "Permit": 4, "OnFinding": 4, "OnAlert": 4, "Review": 4}
	for _, name := range strings.Fields("Hosts Accounts Sudo Eligible Approvals Longest Default Pending Offline Dated Active And Fallback Factors ReasonLeast ApproverReason Ticket Budget Emergency PlainKey Hours Networks Hook") {
		released[name] = 2
	}
	for _, role := range withEveryField().Roles {
		for field, value := range reflect.ValueOf(role).Fields() {
			if value.IsZero() {
				continue
			}
			var alone Role
			reflect.ValueOf(&alone).Elem().FieldByName(field.Name).Set(value)
			doc := Document{Roles: map[statement.RoleName]Role{"r": alone}}
			version := doc.MinVersion()
			if want, is := released[field.Name]; (is && version != want) || (!is && version < 5) {
				t.Errorf("Role.%s needs version %d: give it the right row in roleFields", field.Name, version)
			}
			doc.V = version - 1
			if refused := strings.Contains(doc.CheckRules().Error(), "requires signed policy format"); refused != (version > OldestVersion) {
				t.Errorf("Role.%s in a document of version %d: refused is %t", field.Name, doc.V, refused)
			}
		}
	}
}

// TestSortingAPolicySortsEveryListWithoutChangingTheOriginal gives each list of each role, however deep, two members in
// the wrong order.
func TestSortingAPolicySortsEveryListWithoutChangingTheOriginal(t *testing.T) {
	reversed := func() Document {
		doc := withEveryField()
		for name := range doc.Roles {
			changeRole(&doc, name, func(r *Role) { disorder(reflect.ValueOf(r).Elem()) })
		}
		return doc
	}
	doc := reversed()
	sorted := doc.Sorted()
	if diff := cmp.Diff(reversed().Roles, doc.Roles); diff != "" {
		t.Errorf("Sorted changed its receiver: %s", diff)
	}
	for name, role := range sorted.Roles {
		eachList(reflect.ValueOf(role), string(name), func(path string, list reflect.Value) {
			for i := 1; i < list.Len() && list.Type().Elem().Kind() == reflect.String; i++ {
				if list.Index(i-1).String() > list.Index(i).String() {
					t.Errorf("%s is not sorted: give its row in roleFields a sort", path)
				}
			}
		})
	}
	if err := sorted.Check(); strings.Contains(fmt.Sprint(err), "out of order") || strings.Contains(fmt.Sprint(err), "merge them") {
		t.Error(err)
	}
}

// disorder unsorts every list in a value: it reverses the list, and appends "!" to a list of strings.
func disorder(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() { // copy the target, because fixtures share it
			own := reflect.New(v.Type().Elem())
			own.Elem().Set(v.Elem())
			v.Set(own)
			disorder(own.Elem())
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			disorder(field)
		}
	case reflect.Slice:
		list := reflect.Zero(v.Type())
		for i := v.Len() - 1; i >= 0; i-- {
			list = reflect.Append(list, v.Index(i))
			disorder(list.Index(list.Len() - 1))
		}
		if v.Len() > 0 && v.Type().Elem().Kind() == reflect.String {
			list = reflect.Append(list, reflect.ValueOf("!").Convert(v.Type().Elem()))
		}
		v.Set(list)
	default:
	}
}

// eachList visits every list in a value.
func eachList(v reflect.Value, path string, visit func(string, reflect.Value)) {
	v = reflect.Indirect(v)
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			eachList(value, path+"."+field.Name, visit)
		}
	case reflect.Slice:
		visit(path, v)
		for i := range v.Len() {
			eachList(v.Index(i), path, visit)
		}
	default:
	}
}

func TestAnAdminRoleRefusesEveryFieldAboutHosts(t *testing.T) {
	// RootEquivalent, SudoFrom and CommandsOnly are about hosts, but their own checks require fields that an admin role refuses.
	allowed := strings.Fields(`Eligible Approvals Longest Default Pending Dated Active And Fallback Factors ReasonLeast
		ApproverReason Ticket Budget Emergency PlainKey Hours Networks Hook OnAlert Review Trusts SignIn Passkeys Admin
		Description RootEquivalent SudoFrom CommandsOnly`)
	for _, role := range withEveryField().Roles {
		for field, value := range reflect.ValueOf(role).Fields() {
			if value.IsZero() || slices.Contains(allowed, field.Name) {
				continue
			}

			admin := Role{Admin: statement.Auditor}
			reflect.ValueOf(&admin).Elem().FieldByName(field.Name).Set(value)
			doc := Document{V: Version, Roles: map[statement.RoleName]Role{"r": admin}}
			if !strings.Contains(doc.CheckRules().Error(), "an admin role gives nothing on hosts") {
				t.Errorf("an admin role accepts Role.%s: refuse it in checkAdminRole, or allow it in this test", field.Name)
			}
		}
	}
}
