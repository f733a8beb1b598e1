package policyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"pim-ssh/broker/policy"
)

var update = flag.Bool("update", false,
	"rewrite the expected results in testdata; read the difference before committing")

// cases returns the corpus files matching a pattern.
func cases(t testing.TB, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return files
}

func content(t testing.TB, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func write(t *testing.T, file string, text []byte) {
	t.Helper()
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

const wantMark = "# want: "

// unindexed makes cmp ignore the unexported index of a parsed document.
var unindexed = cmpopts.IgnoreUnexported(policy.Document{})

// TestPolicyWarningsIncludeLineAndColumn has one valid policy with warnings in each file of testdata/warned.
func TestPolicyWarningsIncludeLineAndColumn(t *testing.T) {
	for _, file := range cases(t, "testdata/warned/*.yaml") {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			text := content(t, file)
			_, warnings, err := ParseWarned("policy.yaml", text, 1_800_000_000)
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			if len(warnings) > 0 {
				got = wantMark + strings.ReplaceAll(warnings.Error(), "\n", "\n"+wantMark) + "\n"
			}
			body, want := split(text)
			if *update {
				write(t, file, append(body, got...))
			} else if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

// TestScenarioFilesAreCheckedAgainstThePolicy has one scenario file in each file of testdata/scenarios.
func TestScenarioFilesAreCheckedAgainstThePolicy(t *testing.T) {
	doc, err := Read("lab.yaml", content(t, "testdata/good/lab.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range cases(t, "testdata/scenarios/*.yaml") {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			text := content(t, file)
			read, err := ParseScenarios("scenarios.yaml", text, &doc, 1_800_000_000)
			got := ""
			if err != nil {
				got = wantMark + strings.ReplaceAll(err.Error(), "\n", "\n"+wantMark) + "\n"
			} else if len(read.List) == 0 {
				t.Error("no scenario, and no error")
			}
			body, want := split(text)
			if *update {
				write(t, file, append(body, got...))
			} else if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

// split separates a case from its expected problems.
func split(text []byte) ([]byte, string) {
	at := bytes.Index(text, []byte(wantMark))
	if at < 0 {
		return text, ""
	}
	return text[:at], string(text[at:])
}

// TestPolicyThatIsTooLongToSignIsRefused has more people than one signed policy can hold.
func TestPolicyThatIsTooLongToSignIsRefused(t *testing.T) {
	text := strings.Builder{}
	text.WriteString("version: 1\npeople:\n")
	for i := range 6500 {
		blob := fmt.Sprintf("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20%032d", i)
		fmt.Fprintf(&text, "  somebody-with-a-long-name-%05d: {keys: [\"ssh-ed25519 %s\"]}\n", i,
			base64.StdEncoding.EncodeToString([]byte(blob)))
	}
	_, rest, _ := strings.Cut(string(content(t, "testdata/good/smallest.yaml")), "\n")
	_, rest, _ = strings.Cut(rest, "\n")
	text.WriteString("  alice: {keys: [\"" + string(aliceKey) + "\"]}\n" + rest)
	_, err := Parse("policy.yaml", []byte(text.String()))
	if err == nil || !strings.HasPrefix(err.Error(), "policy.yaml:1:1: the policy is too large: 6501 users and 0 roles take ") {
		t.Errorf("%.200v", err)
	}
}

// largestFile returns a policy of about the largest size that can be signed.
func largestFile(b *testing.B) []byte {
	text := strings.Builder{}
	text.WriteString("version: 1\npeople:\n  alice: {keys: [\"" + aliceKey + "\"]}\n")
	for i := range 5000 {
		blob := fmt.Sprintf("\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20%032d", i)
		fmt.Fprintf(&text, "  p%05d: {keys: [\"ssh-ed25519 %s\"]}\n", i,
			base64.StdEncoding.EncodeToString([]byte(blob)))
	}
	smallest, err := os.ReadFile("testdata/good/smallest.yaml")
	if err != nil {
		b.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(smallest), "stewards:")
	text.WriteString("stewards:" + rest + "roles:\n")
	for i := range 500 {
		fmt.Fprintf(&text, "  r%04d:\n    hosts: {labels: {tier: t%d}}\n    accounts: [a%d]\n    eligible: [p%05d]\n",
			i, i, i, i)
		fmt.Fprintf(&text, "    approvals: {count: 1, from: [p%05d, p%05d]}\n    longest: 1h\n", i+1, i+2)
	}
	return []byte(text.String())
}

func BenchmarkParse(b *testing.B) {
	text := largestFile(b)
	for b.Loop() {
		if _, _, err := ParseWarned("policy.yaml", text, 1_800_000_000); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkDifference(b *testing.B) {
	doc, err := Read("policy.yaml", largestFile(b))
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if len(Difference(nil, &doc)) == 0 {
			b.Fatal("nothing differs")
		}
	}
}

const aliceKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDmrtdEvDNK8qeHW20laJXJNFRXlVjs39H9pxaq+QZ1H"

// TestValidPolicyFilesParseToGoldenJSON compares each file of testdata/good with the JSON beside it.
func TestValidPolicyFilesParseToGoldenJSON(t *testing.T) {
	for _, file := range cases(t, "testdata/good/*.yaml") {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			parsed, err := Parse(filepath.Base(file), content(t, file))
			if err != nil {
				t.Fatal(err)
			}
			parsed.Document.V = parsed.Document.MinVersion() // so that a new version changes no JSON file
			payload, err := policy.Draft(policy.Chain{}.Next(parsed.Document, 1_800_000_000))
			if err != nil {
				t.Fatal(err)
			}
			var indented bytes.Buffer
			if err := json.Indent(&indented, append(payload, '\n'), "", "  "); err != nil {
				t.Fatal(err)
			}
			golden := strings.TrimSuffix(file, ".yaml") + ".json"
			if *update {
				write(t, golden, indented.Bytes())
			}
			if diff := cmp.Diff(string(content(t, golden)), indented.String()); diff != "" {
				t.Errorf("-want +got\n%s", diff)
			}
		})
	}
}

func TestPolicyFileMayHaveSeveralBrokersSections(t *testing.T) {
	printed := func(name, keys string) string {
		return fmt.Sprintf("brokers:\n  %s: {address: \"%s:7443\", identity: %q, ca: %q, log: %q}\n", name, keys,
			key(keys), key(keys+" ca"), key(keys+" log"))
	}
	lab := string(content(t, "testdata/good/lab.yaml"))
	three := lab + printed("b2", "b2") + printed("b3", "b3")
	if doc, err := Read("p", []byte(three)); err != nil || len(doc.Brokers) != 3 {
		t.Errorf("%d brokers, %v", len(doc.Brokers), err)
	}
	last := strings.Count(lab, "\n") + 2
	for text, want := range map[string]string{
		lab + printed("b1", "b2"):      fmt.Sprintf(`p:%d:3: duplicate key "b1"`, last),
		lab + printed("b2", "no host"): fmt.Sprintf(`p:%d:17: brokers.b2.address: `, last),
		"version: 1\n":                 "list the line that pim-brokerd init prints",
	} {
		if _, err := Read("p", []byte(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	e := NewEditor("p", []byte(three))
	e.RemovePerson("mallory")
	if text, err := e.Text(); err != nil || strings.Count(string(text), "brokers:") != 3 {
		t.Errorf("edited: %v\n%s", err, text)
	}
}

// TestPolicyCheckKnowsWhichAlertRulesAreOffByDefault compares the defaults of package alert with what Check assumes of
// them.
func TestPolicyCheckKnowsWhichAlertRulesAreOffByDefault(t *testing.T) {
	for _, rule := range policy.AlertRules() {
		doc := example(t)
		doc.V = 4
		changeRole(&doc, "root", func(r *policy.Role) { r.OnAlert = map[policy.AlertRule]policy.AlertAction{rule: policy.DemandReview} })
		usual := doc.Alert(rule)
		if off := strings.Contains(fmt.Sprint(doc.Check()), "this alert rule is off"); off != (usual.Severity == policy.Off) || usual.Threshold == 0 {
			t.Errorf("%s has the default %+v, and Check says: %v", rule, usual, doc.Check())
		}
	}
}
