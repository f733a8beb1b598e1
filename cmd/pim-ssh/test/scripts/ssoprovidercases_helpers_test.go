package scripts

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"go.yaml.in/yaml/v4"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/policy"
)

// providerCase is one test case from a file in testdata/providers, merged with that file's defaults.
type providerCase struct {
	issuertest.Shape
	Guide, Section string         // the page and section of the manual that give the provider's settings
	Settings       map[string]any // overrides for those settings
	Role           map[string]any // overrides for the test's role, which Group can request and bob approves
	Group          string         // defaults to dba

	Subject string // the subject that login --check must show
	User    string // the user name that login must print; if empty, login must fail
	Listed  bool   // whether the policy lists User with that Subject

	// These are the messages expected from login --check, login and request. Three dots match any text. If Check is
	// empty, the configuration must be valid. If Request is empty, a user who has logged in must get a grant.
	Check, Login, Request string

	name   string // names the case, and also its provider and role in the policy
	vendor *issuertest.Vendor
}

// providerTable implements "providertable NAME...". It runs every case in testdata/providers/NAME.yaml. Each case gets
// its own identity provider and role.
func (s *script) providerTable(ts *testscript.TestScript, _ bool, args []string) {
	var cases []providerCase
	for _, name := range args {
		cases = append(cases, s.startProviderCases(ts, name)...)
	}
	var failures []error
	for batch := range slices.Chunk(cases, policy.MaxIssuers) {
		s.publishProviderCases(ts, batch)
		for _, c := range batch {
			if err := s.runProviderCase(ts, c); err != nil {
				failures = append(failures, fmt.Errorf("case %s: %w", c.name, err))
			}
		}
	}
	ts.Check(errors.Join(failures...))
}

func (s *script) startProviderCases(ts *testscript.TestScript, provider string) (cases []providerCase) {
	data, err := os.ReadFile(filepath.Join("testdata", "providers", provider+".yaml"))
	ts.Check(err)
	var file map[string]any
	ts.Check(yaml.Unmarshal(data, &file))
	patches := file["cases"].(map[string]any)
	delete(file, "cases")
	for _, name := range slices.Sorted(maps.Keys(patches)) {
		c := providerCase{name: name}
		decoder := json.NewDecoder(bytes.NewReader(mergedJSON(ts, file, patches[name])))
		decoder.DisallowUnknownFields()
		ts.Check(decoder.Decode(&c))
		c.vendor = issuertest.NewVendor(s.t, c.Shape)
		cases = append(cases, c)
	}
	return cases
}

// mergePatch follows RFC 7396: objects are merged, null removes a member, and anything else replaces it.
func mergePatch(base, patch any) any {
	changes, isObject := patch.(map[string]any)
	if !isObject {
		return patch
	}
	members, _ := base.(map[string]any)
	merged := map[string]any{}
	maps.Copy(merged, members)
	for name, change := range changes {
		merged[name] = mergePatch(members[name], change)
	}
	maps.DeleteFunc(merged, func(_ string, value any) bool { return value == nil })
	return merged
}

func mergedJSON(ts *testscript.TestScript, base, patch any) []byte {
	data, err := json.Marshal(mergePatch(base, patch))
	ts.Check(err)
	return data
}

// issuerSettings returns the provider settings from the case's page of the manual, with their URLs pointing at the mock.
func (c providerCase) issuerSettings(ts *testscript.TestScript) []byte {
	page := ts.ReadFile(filepath.Join(ts.Getenv("MANUAL"), "integrate", c.Guide))
	block := regexp.MustCompile("(?s)\n## " + c.Section + "\n.*?```yaml\n(.*?)```").FindStringSubmatch(page)
	if block == nil {
		ts.Fatalf("%s has no settings under %q", c.Guide, c.Section)
	}
	var guide struct{ Issuers map[string]any }
	ts.Check(yaml.Unmarshal([]byte(block[1]), &guide))
	entry := mergePatch(guide.Issuers["corp"], c.Settings).(map[string]any)
	return mergedJSON(ts, entry, map[string]any{"ca": c.vendor.CA,
		"url": c.vendor.Local(entry["url"].(string)), "keys": c.vendor.Local(entry["keys"].(string))})
}

func (s *script) publishProviderCases(ts *testscript.TestScript, cases []providerCase) {
	text := regexp.MustCompile(`(?m)^  (\w+): \{keys: `).ReplaceAllString(ts.ReadFile("dev/policy.yaml"), "  $1: {subjects: {}, keys: ")
	issuers := "issuers:\n"
	for _, c := range cases {
		text = regexp.MustCompile(`(\w+): \{subjects: \{`).ReplaceAllString(text, "${0}"+c.name+": id-$1, ")
		if c.Listed {
			text = strings.Replace(text, c.name+": id-"+c.User, fmt.Sprintf("%s: %q", c.name, c.Subject), 1)
		}
		role := map[string]any{"hosts": "any", "accounts": []string{"postgres"}, "longest": "1h", "pending": "1h",
			"eligible":  []string{c.name + ":" + cmp.Or(c.Group, "dba")},
			"approvals": map[string]any{"count": 1, "from": []string{"bob", "carol"}}}
		text += fmt.Sprintf("  %s: %s\n", c.name, mergedJSON(ts, role, c.Role))
		issuers += fmt.Sprintf("  %s: %s\n", c.name, c.issuerSettings(ts))
	}
	ts.Check(os.WriteFile(ts.MkAbs("policy.yaml"), []byte(text+issuers), 0o600))
	s.as(ts, false, []string{"dave"})
	ts.Check(ts.Exec("pim-ssh", "policy", "propose", "--yes", "--if-revision", s.newestRevision(ts)))
	ts.Check(os.RemoveAll(ts.MkAbs("table.chain")))
	ts.Check(ts.Exec("pim-ssh", "policy", "chain", "--out", "table.chain"))
}

func (s *script) runProviderCase(ts *testscript.TestScript, c providerCase) error {
	requester := []string{c.name, "-"}
	if c.Listed {
		requester = []string{c.User}
	}
	s.as(ts, false, requester)
	if err := s.logInAtVendor(ts, c); err != nil || c.User == "" {
		return err
	}
	id, err := expectOutcome(ts, c.Request == "", c.Request, "request", c.name+"@db1", "--why", "lag", "--no-wait")
	if err != nil || c.Request != "" {
		return err
	}
	s.as(ts, false, []string{"bob"})
	if c.Role["sign_in"] != nil {
		c.vendor.SwitchUser(issuertest.Claims{"sub": "id-bob"})
		if _, err := expectOutcome(ts, true, "as bob,", "login", c.name); err != nil {
			return err
		}
	}
	if _, err := expectOutcome(ts, true, "approved; "+c.User+" now has grant", "approve", id, "--yes"); err != nil {
		return err
	}
	s.as(ts, false, requester)
	_, err = expectOutcome(ts, true, fmt.Sprintf(`"person":%q,"state":"approved"..."grant":"g-`, c.User), "show", id, "-o", "json")
	return err
}

func (s *script) logInAtVendor(ts *testscript.TestScript, c providerCase) error {
	ts.Setenv("BROWSER", c.vendor.BrowserCommand(s.t, c.name))
	card, err := expectOutcome(ts, !strings.HasPrefix(c.Check, "problem:"), cmp.Or(c.Check, "is valid"),
		"login", "--check", c.name, "table.chain")
	if err != nil {
		return err
	}
	if c.User != "" && !strings.Contains(card, " subject "+c.Subject+" ") {
		return fmt.Errorf("want subject %q in: %s", c.Subject, card)
	}
	user, err := expectOutcome(ts, c.User != "", c.Login, "login", c.name, "table.chain")
	if err == nil && user != c.User {
		return fmt.Errorf("logged in as %q, want %q", user, c.User)
	}
	return err
}

// expectOutcome runs pim-ssh and returns its stdout as one line. It returns an error if the exit status or the output is
// not as expected, or if the command reports an outage, since every provider is running.
func expectOutcome(ts *testscript.TestScript, succeeds bool, says string, args ...string) (string, error) {
	err := ts.Exec("pim-ssh", args...)
	read := func(stream string) string { return strings.Join(strings.Fields(ts.ReadFile(stream)), " ") }
	output := read("stdout") + " " + read("stderr")
	pattern := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(says), `\.\.\.`, ".*"))
	isOutage := strings.Contains(output, "is not answering") || strings.Contains(output, "is down")
	if (err == nil) != succeeds || !pattern.MatchString(output) || isOutage {
		return "", fmt.Errorf("%v: want success=%t and %q, got error %v and: %s", args, succeeds, says, err, output)
	}
	return read("stdout"), nil
}
