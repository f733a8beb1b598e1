package differential

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/policyfile/exposure"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	command "pim-ssh/cmd/pim-ssh/commands/policy"
)

// printedCheck is what pim-ssh policy check prints, with and without -o json.
type printedCheck struct {
	Providers []policyfile.Exposure               `json:"exposure"`
	Page      []policyfile.ApprovalServerExposure `json:"page_exposure"`
	Auditors  []policyfile.AuditorExposure        `json:"auditor_exposure"`
	Pools     []policyfile.PoolExposure           `json:"pool_exposure"`
	Operators []policyfile.OperatorExposure       `json:"operator_exposure"`
	Indirect  []policyfile.IndirectExposure       `json:"indirect_exposure"`

	lines []printedLine
}

// printedLine is one sentence of the text output, and the role, operator or pool that it is about.
type printedLine struct{ about, sentence string }

func (p printedCheck) says(role statement.RoleName, sentence string) bool {
	return slices.Contains(p.lines, printedLine{string(role), sentence})
}

// runPolicyCheck writes a document as policy.yaml in a new directory, and runs the command on it in both formats.
func runPolicyCheck(dir string, doc *policy.Document) (p printedCheck, err error) {
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "policy.yaml")
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(path, []byte(policyfile.Write(doc)), 0o600)); err != nil {
		return p, err
	}
	text, textErr := outputOfCheck(path, false)
	data, jsonErr := outputOfCheck(path, true)
	if err := errors.Join(textErr, jsonErr); err != nil {
		return p, err
	}
	for line := range strings.Lines(string(text)) {
		subjects, sentence, _ := strings.Cut(strings.TrimSpace(line), ": ")
		subjects = strings.TrimPrefix(strings.TrimPrefix(subjects, "operators "), "operator ")
		if subjects == "all roles" {
			subjects = strings.Join(cli.RoleNames(doc), ", ")
		}
		for about := range strings.SplitSeq(subjects, ", ") {
			p.lines = append(p.lines, printedLine{about, sentence})
		}
	}
	return p, json.Unmarshal(data, &p)
}

// outputOfCheck runs the command on a computer that has joined no deployment, so it contacts nobody.
func outputOfCheck(path string, asJSON bool) ([]byte, error) {
	stdout, outErr := os.Create(path + ".out")
	stderr, errErr := os.Create(path + ".err")
	defer stdout.Close()
	defer stderr.Close()
	if err := errors.Join(outErr, errErr); err != nil {
		return nil, err
	}
	env := &cli.Env{Stdout: stdout, Stderr: stderr, Now: generate.Start.Std, Getenv: func(string) string { return "" }}
	if asJSON {
		env.Format = cli.JSON
	}
	env.OpenTerminal()
	cmd := command.Command(env)
	cmd.SilenceErrors = true
	cmd.SilenceUsage = true
	cmd.SetArgs([]string{"check", path})
	if err := cmd.Execute(); err != nil {
		return nil, fmt.Errorf("policy check: %w", err)
	}
	return os.ReadFile(stdout.Name())
}

// The text is compared claim by claim. A claim is a subject, an attacker, and one of the phrases below.
var (
	attackerInText = regexp.MustCompile(`(?:a compromised|a stolen|any stolen) (.+?)` +
		`(?:, whose keys also sign for [a-z, ]+?,| and PIN)?(?: and a compromised .*)? could `)
	phraseInText = regexp.MustCompile(strings.Join([]string{
		"obtain this role alone", "obtain this role together", `and a compromised \w+`, "request it as",
		"give every approval", "give some of the approvals", "review and revoke", "lock users out",
		"fake (?:their|the) MFA", "act as an auditor", "review its emergency grants", `pose as a host in pool \w+`,
		`use the role \w+ to log in as deploy`, "enrol its own machines", `give \d+ of the \d+ approvals`,
		"deny or revoke", "change the policy alone", "unless a steward stops", "enrol and remove hosts",
		"with an operator grant", "with an admin grant", "read the audit log", "block any user", "sign a restore",
		"unblock other users", "stop a waiting revision"}, "|"))
	rolesInText = regexp.MustCompile(`(?:could obtain|could request|give one approval for|receive the logins for) ` +
		`the roles? (?:first, second|first|second)`)
)

func (s *policySearch) expect(about, attacker, phrase any) {
	s.expected = append(s.expected, fmt.Sprintf("%s: %s: %s", about, attacker, phrase))
}

func (s *policySearch) expectRoles(about, attacker any, phrase string, roles ...statement.RoleName) {
	if len(roles) > 0 {
		s.expect(about, attacker, phrase+map[int]string{1: " the role ", 2: " the roles "}[len(roles)]+
			strings.Join(text.Strings(roles), ", "))
	}
}

func (s *policySearch) expectIf(about, attacker any, phrases map[string]bool) {
	for phrase, isTrue := range phrases {
		if isTrue {
			s.expect(about, attacker, phrase)
		}
	}
}

func claimsOfText(lines []printedLine) (claims []string) {
	for _, line := range lines {
		attacker := attackerInText.FindStringSubmatch(line.sentence)
		if attacker == nil {
			claims = append(claims, fmt.Sprint("a line without an attacker: ", line))
			continue
		}
		for _, phrase := range slices.Concat(phraseInText.FindAllString(line.sentence, -1),
			rolesInText.FindAllString(line.sentence, -1)) {
			claims = append(claims, fmt.Sprintf("%s: %s: %s", line.about, attacker[1], phrase))
		}
	}
	return claims
}

func (s *policySearch) compareText() {
	s.compare("the text", slices.Sorted(slices.Values(claimsOfText(s.printed.lines))),
		slices.Sorted(slices.Values(s.expected)))
}

// expectOfProvider adds the claims that the text must make about a provider. The text names only the worst that the
// provider can do.
func (s *policySearch) expectOfProvider(role statement.RoleName, issuer statement.IssuerName, p exposure.Provider) {
	if p.Opens {
		s.expect(role, issuer, "obtain this role alone")
		return
	}
	signs := p.Asks || p.Approves || p.Reviews
	s.expectIf(role, issuer, map[string]bool{"request it as": p.Asks, "give every approval": p.ApprovesAll,
		"give some of the approvals": p.Approves && !p.ApprovesAll, "review and revoke": p.Reviews && !p.Asks,
		"lock users out": p.LocksOut && !signs, "fake their MFA": p.FakesMFA && !signs, "fake the MFA": p.FakesMFA &&
			signs})
}

func (s *policySearch) expectOfApprovalServer(role *roleSearch, page exposure.ApprovalServer) {
	needed := policy.Slots(role.role.Quorum())
	s.expectIf(role.name, "mobile approval server", map[string]bool{"deny or revoke": page.Revokes,
		"give every approval": page.Approves > 0 && page.Approves == needed,
		fmt.Sprintf("give %d of the %d approvals", page.Approves, needed): page.Approves > 0 && page.Approves < needed})
	for _, issuer := range page.OpensWith {
		s.expect(role.name, issuer, "and a compromised mobile")
		s.expect(role.name, issuer, "obtain this role together")
	}
}

// expectOfOperator adds the claims that the text must make about an operator's key o. It leaves out what the same
// user's key file can already do; file is the zero value if there is no such key.
func (s *policySearch) expectOfOperator(o, file exposure.OperatorKey) {
	key := map[bool]string{false: "key", true: "security key"}[o.SecurityKey]
	changes := o.ChangesPolicy && !file.ChangesPolicy
	isFirst := file.Person == ""
	if o.ChangesPolicy && s.doc.Stewards.Delay == 0 {
		s.expectIf(o.Person, key, map[string]bool{"change the policy alone": changes}) // which includes everything else
		return
	}
	manages := o.Manages != exposure.ManagesNever && o.Manages != file.Manages
	s.expectIf(o.Person, key, map[string]bool{
		"change the policy alone": changes,
		"unless a steward stops":  changes,
		"enrol and remove hosts":  manages,
		"with an operator grant":  manages && o.Manages == exposure.ManagesWithGrant,
		"block any user":          isFirst,
		"read the audit log":      isFirst || (o.Reads && !file.Reads),
		"with an admin grant":     isFirst && !o.Reads,
		"sign a restore":          o.Restores && !file.Restores,
		"unblock other users":     o.Unblocks && !file.Unblocks,
		"stop a waiting revision": o.StopsRevisions && !file.StopsRevisions,
	})
	expectFurther := func(phrase string, roles, known []statement.RoleName) {
		isKnown := func(role statement.RoleName) bool { return slices.Contains(known, role) }
		s.expectRoles(o.Person, key, phrase, slices.DeleteFunc(slices.Clone(roles), isKnown)...)
	}
	expectFurther("could obtain", o.Opens, file.Opens)
	expectFurther("could request", o.Asks, file.Asks)
	expectFurther("give one approval for", o.Approves, file.Approves)
}
