package login

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// aroundExcerpts has the sections that turn a page's excerpts into a complete policy.
const aroundExcerpts = `people:
  dave: {keys: ["SECURITY-KEY"]}
  erin: {keys: ["SECURITY-KEY"]}
  frank: {keys: ["SECURITY-KEY"]}
groups:
  approvers: [dave, erin]
stewards:
  threshold: 2
  people: [dave, erin, frank]
  second_factor: security-key
operators:
  - dave
auditors:
  - frank
brokers:
  b1: {address: "b1:7443", identity: "ssh-ed25519 …", ca: "ssh-ed25519 …", log: "ssh-ed25519 …"}
roles:
  other: {hosts: {names: [other]}, accounts: [other], eligible: [frank], approvals: {count: 1, from: [approvers]}, longest: 1h}
`

var (
	yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")
	section   = regexp.MustCompile(`(?m)^([a-z]+):\n((?:  .*\n)+)`)
)

// policyOf joins the sections of a page's excerpts into one policy.yaml, with real keys.
func policyOf(t *testing.T, page string) string {
	sections := map[string]string{}
	for _, block := range append(yamlBlock.FindAllStringSubmatch(page, -1), []string{"", aroundExcerpts}) {
		if strings.Contains(block[1], "\njobs:\n") { // a GitHub workflow, not a policy
			continue
		}
		if rest := section.ReplaceAllString(block[1], ""); rest != "" {
			t.Errorf("this is in no section: %s", rest)
		}
		for _, found := range section.FindAllStringSubmatch(block[1], -1) {
			sections[found[1]] += found[2]
		}
	}
	whole := "version: 1\noperator_second_factor: security-key\n"
	for name, lines := range sections {
		whole += name + ":\n" + lines
	}
	whole = regexp.MustCompile("SECURITY-KEY").ReplaceAllStringFunc(whole, func(string) string {
		return string(signtest.Public(signtest.SecurityEd25519(brokertest.Nonce())))
	})
	return regexp.MustCompile("ssh-ed25519 …").ReplaceAllStringFunc(whole, func(string) string {
		key, _ := statement.KeyOf(brokertest.Key(t).PublicKey())
		return string(key)
	})
}

// allowedWarnings matches the policy warnings that a guide's excerpt may cause. The excerpt has no role that uses the
// provider, and the guide explains the risks of the account and since claims.
var allowedWarnings = regexp.MustCompile(`^issuers\.corp(: is not used|\.account:|\.since:)`)

func TestPolicyExcerptsInSSOAndCIGuidesAreValid(t *testing.T) {
	pages, _ := filepath.Glob("../../../../packaging/doc/integrate/sso*.md")
	if len(pages) < 2 {
		t.Fatalf("there are only %v", pages)
	}
	_, expected, err := policyfile.ParseWarned("around", []byte(policyOf(t, "")), brokertest.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range append(pages, "../../../../packaging/doc/integrate/ci.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		guides := []string{string(page)}
		if filepath.Base(path) == "sso-providers.md" { // one provider in each section
			guides = strings.Split(string(page), "\n## ")[1:]
		}
		for _, guide := range guides {
			file, warnings, err := policyfile.ParseWarned(path, []byte(policyOf(t, guide)), brokertest.Now())
			warnings = slices.DeleteFunc(warnings, func(w policyfile.Error) bool { return allowedWarnings.MatchString(w.Msg) })
			if err != nil || len(warnings) != len(expected) || len(file.Document.Issuers) != 1 {
				t.Errorf("%s: %v\n%v", path, err, warnings)
			}
		}
		for _, port := range regexp.MustCompile(`127\.0\.0\.1:[0-9]+/\w*`).FindAllString(string(page), -1) {
			if port != fmt.Sprint("127.0.0.1:", usualPorts[0], callbackPath) {
				t.Errorf("%s names the redirect address %s", path, port)
			}
		}
	}
}
