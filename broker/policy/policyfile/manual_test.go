package policyfile

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TestManualNamesEveryField checks that policy.yaml(5) has an entry with an example for each field, and for nothing
// else.
func TestManualNamesEveryField(t *testing.T) {
	entries := manualEntries(t, "DESCRIPTION")
	for name, text := range entries {
		if !strings.Contains(text, ".Dl ") {
			t.Errorf("policy.yaml(5) gives no example of %s", name)
		}
		if !strings.Contains(text, "Default") && !strings.Contains(text, "Required") &&
			!slices.Contains([]string{"names", "labels", "grace"}, name) {
			t.Errorf("policy.yaml(5) says neither that %s is required nor what its default is", name)
		}
	}
	// pim-ssh-alerts(7) has the keys inside alerts and review.
	names := slices.DeleteFunc(fieldNames(t, "read_policy.go", "read_role.go", "read_issuer.go", "ownaccount.go"), func(name string) bool {
		return slices.Contains([]string{"severity", "every", "within", "by", "silence"}, name)
	})
	names = append(names, fieldNames(t, "pool.go", "recordings.go", "archive.go", "dailybudget.go")...)
	for _, f := range roleFields {
		names = append(names, f.key)
	}
	sameNames(t, entries, names, 44)
}

// TestManualNamesTheVersionOfEachRoleField compares with the version that policy sign writes for the field.
func TestManualNamesTheVersionOfEachRoleField(t *testing.T) {
	entries := manualEntries(t, "DESCRIPTION")
	for _, f := range roleFields {
		doc := policy.Document{Roles: map[statement.RoleName]policy.Role{"r": usesOf(t, f)[0].alone}}
		want := when(doc.MinVersion() > policy.OldestVersion, fmt.Sprintf("Policy version %d.", doc.MinVersion()))
		if got := regexp.MustCompile(`Policy version \d+\.`).FindString(entries[f.key]); got != want {
			t.Errorf("policy.yaml(5) says %q of %s, want %q", got, f.key, want)
		}
	}
}

func TestManualNamesEveryFieldOfScenarios(t *testing.T) {
	sameNames(t, manualEntries(t, "SCENARIOS"), fieldNames(t, "scenarios.go", "scenarios_signin.go"), 18)
}

// manualEntries returns the entries of a section of policy.yaml(5) by field.
func manualEntries(t *testing.T, section string) map[string]string {
	t.Helper()
	manual, err := os.ReadFile("../../../packaging/man/policy.yaml.5")
	if err != nil {
		t.Fatal(err)
	}
	_, text, found := strings.Cut(string(manual), "\n.Sh "+section+"\n")
	if !found {
		t.Fatalf("policy.yaml(5) has no section %s", section)
	}
	text, _, _ = strings.Cut(text, "\n.Sh ")
	entries := map[string]string{}
	for _, entry := range strings.Split(text, "\n.It Cm ")[1:] {
		name, text, _ := strings.Cut(entry, "\n")
		entries[name] = text
	}
	return entries
}

func sameNames(t *testing.T, entries map[string]string, names []string, least int) {
	t.Helper()
	if len(names) < least {
		t.Fatalf("only %d fields found", len(names))
	}
	for _, name := range names {
		if _, is := entries[name]; !is {
			t.Errorf("policy.yaml(5) has no entry for %s", name)
		}
	}
	for name := range entries {
		if !slices.Contains(names, name) {
			t.Errorf("policy.yaml(5) has an entry for %s, which is not a field", name)
		}
	}
}

// TestManualMarksFieldsThatOnlyBrokersCheck checks that the entries with "only brokers check" are the fields that hosts
// cannot check.
func TestManualMarksFieldsThatOnlyBrokersCheck(t *testing.T) {
	manual, err := os.ReadFile("../../../packaging/man/policy.yaml.5")
	if err != nil {
		t.Fatal(err)
	}
	var marked []string
	for _, entry := range strings.Split(string(manual), "\n.It Cm ")[1:] {
		if name, text, _ := strings.Cut(entry, "\n"); strings.Contains(text, "nly brokers check") {
			marked = append(marked, name)
		}
	}
	var want []string
	for _, f := range roleFields {
		if f.onlyBrokers {
			want = append(want, f.key)
		}
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(marked))); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

// fieldNames returns the names in the tables of fields of the source files.
func fieldNames(t *testing.T, files ...string) []string {
	t.Helper()
	var names []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`\{"([a-z_]+)", (true|false), `).FindAllStringSubmatch(string(source),
			-1) {
			names = append(names, found[1])
		}
	}
	return names
}

// TestExampleParsesAndNamesDefaults checks packaging/examples/policy.yaml: without the lines marked as defaults it
// means the same.
func TestExampleParsesAndNamesDefaults(t *testing.T) {
	text, err := os.ReadFile("../../../packaging/examples/policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file, err := Parse("policy.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	short, err := Parse("policy.yaml", []byte(withoutDefaults(string(text))))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(file, short, unindexed); diff != "" {
		t.Errorf("a line marked as a default is not one: %s", diff)
	}
	if short := strings.Count(withoutDefaults(string(text)), "\n"); strings.Count(string(text), "\n")-short < 4 {
		t.Error("the example writes out too few defaults")
	}
}

// withoutDefaults drops the lines with a comment that has "the default".
func withoutDefaults(text string) string {
	var kept []string
	for line := range strings.Lines(text) {
		if code, comment, _ := strings.Cut(line, "#"); strings.TrimSpace(code) == "" ||
			!strings.Contains(strings.ToLower(comment), "the default") {
			kept = append(kept, line)
		}
	}
	return strings.Join(kept, "")
}
