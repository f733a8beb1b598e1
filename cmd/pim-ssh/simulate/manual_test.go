package simulate

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

const policyGuide = "../doc/deploy/policy.md"

var (
	yamlBlock   = regexp.MustCompile("(?s)```yaml\n(.*?)```")
	yamlSection = regexp.MustCompile(`(?m)^([a-z_]+):(.*\n)((?:(?:  .*)?\n)*)`)
	yamlEntry   = regexp.MustCompile(`(?m)^  ([a-z][\w-]*):.*\n(?:    .*\n)*`)
)

// policyText is the text of a policy.yaml, indexed by top-level key and then by the key below it.
type policyText map[string]map[string]string

// merge adds the entries of a fragment. They replace those of the same name.
func (p policyText) merge(fragment string) {
	for _, section := range yamlSection.FindAllStringSubmatch(fragment, -1) {
		if p[section[1]] == nil {
			p[section[1]] = map[string]string{}
		}
		p[section[1]][""] = section[1] + ":" + section[2]
		for _, entry := range yamlEntry.FindAllStringSubmatch(section[3], -1) {
			p[section[1]][entry[1]] = entry[0]
		}
	}
}

func (p policyText) wantValid(t *testing.T, fragment string) {
	t.Helper()
	p.merge(fragment)
	var whole strings.Builder
	for _, section := range p {
		for _, name := range slices.Sorted(maps.Keys(section)) {
			whole.WriteString(section[name])
		}
	}
	for line := range strings.Lines(fragment) {
		if !strings.Contains(whole.String(), line) {
			t.Errorf("this line was not merged: %s", line)
		}
	}
	if _, err := policyfile.Read("company.yaml", []byte(whole.String())); err != nil {
		t.Errorf("this fragment makes the policy invalid:\n%s%v", fragment, err)
	}
}

// companyText returns company.yaml, with the groups that the manual's fragments assume.
func companyText(t *testing.T) policyText {
	text := policyText{}
	text.merge(string(read(t, "company.yaml")))
	text.merge("groups:\n  dba: [dave, gwen]\n  engineers: [dave]\n")
	return text
}

func company(t *testing.T) policy.Document {
	t.Helper()
	file, warnings, err := policyfile.ParseWarned("company.yaml", read(t, "company.yaml"), noon)
	if err != nil {
		t.Fatal(err)
	}
	if len(warnings) != 2 || strings.Count(warnings.Error(), "gives full root access") != 2 {
		t.Errorf("the guide promises only two warnings, about root access:\n%v", warnings)
	}
	return file.Document
}

func yamlBlocks(t *testing.T, page string) []string {
	var blocks []string
	for _, block := range yamlBlock.FindAllStringSubmatch(string(read(t, page)), -1) {
		blocks = append(blocks, block[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no YAML", page)
	}
	return blocks
}

func isScenarios(block string) bool { return strings.Contains(block, "\nscenarios:\n") }

func TestExampleCompanyPolicyPassesItsOwnScenariosAndThoseInTheGuide(t *testing.T) {
	doc := company(t)
	blocks := yamlBlocks(t, policyGuide)
	at := slices.IndexFunc(blocks, isScenarios)
	if at < 0 {
		t.Fatal("the guide has no scenario")
	}
	granted := map[statement.RoleName]bool{}
	for _, p := range slices.Concat(play(t, doc, string(read(t, "company-scenarios.yaml"))), play(t, doc, blocks[at])) {
		granted[p.Role] = granted[p.Role] || p.Got == policyfile.Granted
		if wrong := p.Differences(); len(wrong) > 0 {
			t.Errorf("%s (line %d): %v", p.Name, p.Line, wrong)
		}
	}
	for name := range doc.Roles {
		if !granted[name] {
			t.Errorf("no scenario is granted %s", name)
		}
	}
}

// TestExampleCompanyPolicyMatchesItsDescriptionInGuide checks what a scenario cannot show.
func TestExampleCompanyPolicyMatchesItsDescriptionInGuide(t *testing.T) {
	doc := company(t)
	for claim, holds := range map[string]bool{
		"it has seven roles":                    len(doc.Roles) == 7,
		"shell creates own accounts":            doc.Roles["shell"].OwnAccount == policy.OwnAccountCreate,
		"root is refused without recording":     doc.Roles["root"].Record == policy.RecordRequired,
		"emergency works without recording":     doc.Roles["emergency"].Record == policy.RecordOn,
		"emergency is reviewed afterwards":      doc.Roles["emergency"].Emergency,
		"break-glass takes two of three people": doc.Breakglass.Needed == 2 && len(doc.Breakglass.Custodians) == 3,
	} {
		if !holds {
			t.Errorf("it is not true that %s", claim)
		}
	}
}

// The fragments of the SSO and CI guides are tested in cmd/pim-ssh/commands/login.
func TestPolicyFragmentsOfTheGuidesAreValid(t *testing.T) {
	recipients := regexp.MustCompile(`age1\w+`).FindAllString(string(read(t, "company.yaml")), -1)
	placeholders := strings.NewReplacer("age1…, age1…", strings.Join(recipients, ", "))
	for _, page := range []string{policyGuide, "../doc/deploy/mobile-approvals.md",
		"../doc/operate/archive.md", "../doc/audit/session-recording.md"} {
		t.Run(page, func(t *testing.T) {
			text := companyText(t)
			for _, block := range slices.DeleteFunc(yamlBlocks(t, page), isScenarios) {
				text.wantValid(t, placeholders.Replace(block))
			}
		})
	}
}

func TestPolicyFragmentsForPoolsAreValid(t *testing.T) {
	comments := regexp.MustCompile(`(?m)^#.*\n`)
	for _, name := range []string{"pool/policy-google.yaml", "pool/policy-aws.yaml"} {
		fragment := comments.ReplaceAllString(string(read(t, name)), "")
		companyText(t).wantValid(t, strings.ReplaceAll(fragment, "//ISSUER", "//issuer.example"))
	}
}

func TestTheRoleInTheReadmeIsValid(t *testing.T) {
	for _, role := range yamlBlocks(t, "../../README.md") {
		companyText(t).wantValid(t, "roles:\n"+regexp.MustCompile(`(?m)^.`).ReplaceAllString(role, "  $0"))
	}
}

func TestEachRoleSettingInTheGuideIsValid(t *testing.T) {
	guides := string(read(t, policyGuide)) + string(read(t, "../doc/deploy/own-accounts.md"))
	settings := regexp.MustCompile("\\| `(([a-z_]+): [^`]+)` \\|").FindAllStringSubmatch(guides, -1)
	if len(settings) < 10 {
		t.Fatalf("the guide's tables have %d settings", len(settings))
	}
	for _, setting := range settings {
		role := "roles:\n  tried:\n    hosts: any\n    accounts: [tried]\n    eligible: [bob]\n    longest: 4h\n    " + setting[1] + "\n"
		if setting[2] != "approvals" {
			role += "    approvals: {count: 1, from: [sre]}\n"
		}
		companyText(t).wantValid(t, role)
	}
}
