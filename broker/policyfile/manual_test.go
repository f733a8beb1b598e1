package policyfile

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// TestManualNamesEveryField checks that policy.yaml(5) has an entry for each field, and for nothing else. A name that
// is used in several places needs an entry for each.
func TestManualNamesEveryField(t *testing.T) {
	var documented []string
	for path, text := range policyEntries(t) {
		documented = append(documented, lastKey(path))
		if !strings.Contains(text, "Default") && !strings.Contains(text, "Required") &&
			!slices.Contains([]string{"roles.hosts.names", "roles.hosts.labels", "roles.offline.grace"}, path) {
			t.Errorf("policy.yaml(5) says neither that %s is required nor what its default is", path)
		}
	}
	names := fieldNames(t, "read_policy.go", "read_role.go", "read_hours.go", "read_issuer.go", "ownaccount.go",
		"pool.go", "recordings.go", "archive.go", "dailybudget.go", "hostlabels.go")
	for _, f := range roleFields {
		names = append(names, f.key)
	}
	sameNames(t, names, documented, 44)
}

// TestManualHasAValidExampleOfEveryField reads each example at the place that its heading names.
func TestManualHasAValidExampleOfEveryField(t *testing.T) {
	for path, text := range policyEntries(t) {
		examples := yamlExamples(t, text)
		if len(examples) == 0 {
			t.Errorf("policy.yaml(5) gives no example of %s", path)
		}
		for _, example := range examples {
			if !regexp.MustCompile(`\b` + lastKey(path) + ":").MatchString(example) {
				t.Errorf("the example of %s does not use it", path)
			}
			r := newReader(path)
			if root := r.Parse([]byte(nestUnder(path, example))); r.Problems() == 0 {
				r.policy(root)
			}
			for line := range strings.Lines(fmt.Sprint(r.Err())) {
				if r.Problems() > 0 && !strings.Contains(line, "missing key") { // an example is only a fragment
					t.Error(line)
				}
			}
		}
	}
}

// nestUnder turns a YAML example from the manual into a top-level one, by nesting it under the keys of path that come
// before its own first key.
func nestUnder(path, example string) string {
	first, _, _ := strings.Cut(example, ":")
	keys := strings.Split(path, ".")
	above := slices.Clone(keys[:max(slices.Index(keys, first), 0)])
	if len(above) > 0 && slices.Contains([]string{"people", "roles", "brokers", "issuers", "machines", "pools"}, above[0]) {
		above = slices.Insert(above, 1, "example")
	}
	for _, key := range slices.Backward(above) {
		example = key + ":" + strings.ReplaceAll("\n"+strings.TrimSpace(example), "\n", "\n  ") + "\n"
	}
	return example
}

func TestExamplePolicyAndScenarioFileInManualAreValid(t *testing.T) {
	doc, err := Read("policy.yaml", []byte(yamlExamples(t, manualSection(t, "Description"))[0]))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ParseScenarios("scenarios.yaml", []byte(yamlExamples(t, manualSection(t, "Scenarios"))[0]), &doc, 1); err != nil {
		t.Error(err)
	}
}

// TestManualNamesTheVersionOfEachRoleField compares with the version that policy sign writes for the field.
func TestManualNamesTheVersionOfEachRoleField(t *testing.T) {
	page := manualSection(t, "Policy versions")
	for _, f := range roleFields {
		doc := policy.Document{Roles: map[statement.RoleName]policy.Role{"r": usesOf(t, f)[0].alone}}
		want := when(doc.MinVersion() > policy.OldestVersion, fmt.Sprint(doc.MinVersion()))
		got := ""
		if row := regexp.MustCompile("(?m)^\\|.*`" + f.key + "[`:].*policy version (\\d+) \\|$").FindStringSubmatch(page); row != nil {
			got = row[1]
		}
		if got != want {
			t.Errorf("policy.yaml(5) gives %s the policy version %q, want %q", f.key, got, want)
		}
	}
}

func TestManualNamesEveryFieldOfScenarios(t *testing.T) {
	var documented []string
	for path := range entriesOf(manualSection(t, "Scenarios")) {
		documented = append(documented, lastKey(path))
	}
	// A key that both a scenario and an approval have is described once.
	names := fieldNames(t, "scenarios.go", "scenarios_signin.go")
	slices.Sort(names)
	sameNames(t, slices.Compact(names), documented, 18)
}

// TestManualMarksFieldsThatOnlyBrokersCheck checks that the entries with "Only brokers check" are the fields that hosts
// cannot check.
func TestManualMarksFieldsThatOnlyBrokersCheck(t *testing.T) {
	var marked []string
	for path, text := range policyEntries(t) {
		if strings.Contains(strings.Join(strings.Fields(text), " "), "nly brokers check") {
			marked = append(marked, path)
		}
	}
	var want []string
	for _, f := range roleFields {
		if f.onlyBrokers {
			want = append(want, "roles."+f.key)
		}
	}
	sameNames(t, want, marked, 1)
}

const manualPath = "../../packaging/doc/reference/policy.yaml.md"

func manualSection(t *testing.T, title string) string {
	t.Helper()
	_, text, found := strings.Cut(string(content(t, manualPath)), "\n## "+title+"\n")
	if !found {
		t.Fatalf("policy.yaml(5) has no section %s", title)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// policyEntries returns the manual's description of each key of policy.yaml, by the key's path.
func policyEntries(t *testing.T) map[string]string {
	t.Helper()
	entries := entriesOf(manualSection(t, "Top-level keys"))
	for _, title := range regexp.MustCompile(`(?m)^## (Keys of .*)$`).FindAllSubmatch(content(t, manualPath), -1) {
		maps.Copy(entries, entriesOf(manualSection(t, string(title[1]))))
	}
	return entries
}

// entriesOf returns the text under each heading of a section.
func entriesOf(section string) map[string]string {
	entries := map[string]string{}
	for _, entry := range strings.Split(section, "\n### ")[1:] {
		path, text, _ := strings.Cut(entry, "\n")
		entries[path] = text
	}
	return entries
}

func lastKey(path string) string { return path[strings.LastIndexByte(path, '.')+1:] }

// yamlExamples returns the YAML blocks of a text, with real keys instead of the shortened ones.
func yamlExamples(t *testing.T, text string) []string {
	t.Helper()
	everyField := string(content(t, "testdata/good/every_field.yaml"))
	find := func(pattern string) string { return regexp.MustCompile(pattern).FindString(everyField) }
	text = strings.NewReplacer(
		"age1pq1...", newHybridKey(t), "ssh-mldsa-44 AAAA...", newKeyOf(statement.MLDSA44), "ecdsa-sha2-nistp384 AAAA...", newKeyOf(statement.P384),
		"age1...", find(`age1\w+`),
		"sk-ecdsa-sha2-nistp256@openssh.com AAAA...", find(`sk-ecdsa-sha2-nistp256@openssh.com \S+`),
		"MIIB...", strings.Join(strings.Fields(find(`MIIB[^-]+`)), "\n  "),
	).Replace(text)
	text = regexp.MustCompile(`AAAA\.\.\.`).ReplaceAllStringFunc(text, func(string) string {
		public, _, _ := ed25519.GenerateKey(nil) // the default source of randomness does not fail
		key, err := ssh.NewPublicKey(public)
		if err != nil {
			t.Fatal(err)
		}
		return base64.StdEncoding.EncodeToString(key.Marshal())
	})
	var examples []string
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(text, -1) {
		examples = append(examples, block[1])
	}
	return examples
}

func sameNames(t *testing.T, fields, documented []string, least int) {
	t.Helper()
	if len(fields) < least {
		t.Fatalf("only %d fields found", len(fields))
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(fields)), slices.Sorted(slices.Values(documented))); diff != "" {
		t.Errorf("-fields +policy.yaml(5)\n%s", diff)
	}
}

// fieldNames returns the YAML keys that the field tables in the given source files declare.
func fieldNames(t *testing.T, files ...string) []string {
	t.Helper()
	var names []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range regexp.MustCompile(`"([a-z_]+)", (true|false), `).FindAllStringSubmatch(string(source),
			-1) {
			names = append(names, found[1])
		}
	}
	return names
}

// TestExamplePolicyParsesAndItsMarkedDefaultsAreCorrect checks packaging/examples/policy.yaml: without the lines marked
// as defaults it means the same.
func TestExamplePolicyParsesAndItsMarkedDefaultsAreCorrect(t *testing.T) {
	text, err := os.ReadFile("../../packaging/examples/policy.yaml")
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
	short.HasLifetime = true // it says only whether the default is written out
	if diff := cmp.Diff(file, short, unindexed); diff != "" {
		t.Errorf("a line marked as a default is not one: %s", diff)
	}
	if short := strings.Count(withoutDefaults(string(text)), "\n"); strings.Count(string(text), "\n")-short < 4 {
		t.Error("the example writes out too few defaults")
	}
}

// withoutDefaults removes each line of YAML whose trailing comment contains "the default".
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

func newKeyOf(keyType statement.KeyType) string {
	_, key, _ := keyType.NewKey(rand.Reader)
	return string(key)
}

func newHybridKey(t *testing.T) string {
	key, err := agekey.New()
	if err != nil {
		t.Fatal(err)
	}
	return agekey.PublicKey(key)
}
