package doctor

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/sudoers/sudoersfile"
)

// Only exemptions and rules with an end may follow our deny rule. Anything may come before it.
func TestOnlyExemptOrExpiringSudoRulesMayFollowOurDenyRule(t *testing.T) {
	const deny = `{"User_List":[{"username":"ALL"},{"userid":0,"negated":true}],` +
		`"Cmnd_Specs":[{"runasusers":[{"username":"ALL"}],"Commands":[{"command":"ALL","negated":true}]}]}`
	rule := func(who, options string) string {
		return `{"User_List":[{` + who + `}],"Cmnd_Specs":[{"runasusers":[{"username":"root"}],"Options":[` + options +
			`],"Commands":[{"command":"ALL"}]}]}`
	}
	p := checkerOf(configfiles.Plan{Exempt: []configfiles.Exempt{{Account: "backup"}}})
	for sentence, c := range map[string]struct {
		rules string
		want  []string
	}{
		"only ours":           {rule(`"username":"root"`, "") + "," + deny, nil},
		"no rule at all":      {"", []string{"sudoers_no_deny"}},
		"our deny is missing": {rule(`"usergroup":"sudo"`, ""), []string{"sudoers_no_deny"}},
		"a grant's":           {deny + "," + rule(`"username":"alice"`, `{"notafter":"20261123"}`), nil},
		"one that never ends": {deny + "," + rule(`"username":"alice"`, `{"setenv":true}`),
			[]string{"sudoers_rule_behind_deny"}},
		"exempt": {deny + "," + rule(`"username":"backup"`, ""), nil},
		"exempt and another": {deny + "," + rule(`"username":"backup"},{"username":"alice"`, ""),
			[]string{"sudoers_rule_behind_deny"}},
		"a group's": {deny + "," + rule(`"usergroup":"sudo"`, ""),
			[]string{"sudoers_rule_behind_deny"}},
		"our deny leaves out an account that keeps no rules": {strings.Replace(deny, `}]`, `},{"username":"backup","negated":true}]`, 1),
			[]string{"sudoers_no_deny"}},
		"a second deny after the rule": {deny + "," + rule(`"username":"alice"`, "") + "," + deny, nil},
	} {
		var all sudoers.File
		if err := json.Unmarshal([]byte(`{"User_Specs":[`+c.rules+`]}`), &all); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, ids(p.verifyOrder(all.Specs))); diff != "" {
			t.Errorf("%s: %s", sentence, diff)
		}
	}
}

// A rule after our deny rule helps only people who may hold a grant, because PAM refuses service accounts.
func TestRuleAfterOurDenyRuleBlocksSudoUnlessItIsForServiceAccounts(t *testing.T) {
	p := checkerOf(configfiles.Plan{People: []statement.Account{"alice"}})
	for users, want := range map[string]finding.Parts{
		`{"username":"alice"}`: "sudo", `{"username":"monitor"}`: "", `{"username":"monitor"},{"username":"alice"}`: "sudo",
		`{"username":"ALL"}`: "sudo", `{"usergroup":"ops"}`: "sudo", `{"username":"monitor","negated":true}`: "sudo",
	} {
		var rule sudoers.Spec
		if err := json.Unmarshal([]byte(`{"User_List":[`+users+`]}`), &rule); err != nil {
			t.Fatal(err)
		}
		if got := finding.NewAbout(p.ruleAbout(rule), finding.SudoersRuleBehindDeny, "", "", "").Withholds; got != want {
			t.Errorf("%s: withholds %q, want %q", users, got, want)
		}
	}
}

func TestSudoDefaultsThatWidenGrantsAreReported(t *testing.T) {
	for line, isReported := range map[string]bool{
		"Defaults env_reset": false, "Defaults !env_reset": true, "Defaults setenv": true, "Defaults use_pty": false,
		`Defaults env_keep += "LANG LC_ALL"`: false, `Defaults env_keep += "LANG LD_PRELOAD"`: true,
		"Defaults env_keep -= LD_PRELOAD": false, "Defaults env_keep = PYTHONPATH": true, `Defaults env_keep = "*"`: true,
		"Defaults group_plugin=x.so": true, "Defaults !sudoedit_checkdir": true, "Defaults sudoedit_checkdir": false,

		// postgres keeps its own sudo rules.
		"Defaults:postgres setenv": false, "Defaults:postgres,alice setenv": true, "Defaults:!postgres setenv": true,
		"Defaults>postgres setenv": true, "Defaults@postgres setenv": true, "Defaults!/usr/bin/postgres setenv": true,
	} {
		all, err := sudoersfile.Parse([]byte(line + "\n"))
		if err != nil || len(all.Defaults) != 1 {
			t.Fatalf("%s: %v, %v", line, all.Skipped, err)
		}
		if got := verifyDefaults(all, "postgres"); (len(got) > 0) != isReported {
			t.Errorf("%s: %v", line, ids(got))
		}
	}
}

func checkerOf(p configfiles.Plan) checker { return checker{enforce.Host{Plan: p}} }

func ids(found []Finding) []string {
	var all []string
	for _, p := range found {
		all = append(all, string(p.ID))
	}
	return all
}

// Our Defaults for all commands override all others except later ones for commands.
func TestSudoDefaultsThatSkipPAMAreReported(t *testing.T) {
	const ours = `{"Binding":[{"command":"ALL"}],` +
		`"Options":[{"pam_acct_mgmt":true},{"pam_session":true},{"pam_service":"sudo"}]}`
	const off = `{"Binding":[{"command":"/bin/sh"}],"Options":[{"pam_session":false}]}`
	for defaults, want := range map[string]int{
		ours: 0,
		`{"Binding":[{"command":"ALL"}],"Options":[{"pam_session":false}]}`:                      1,
		off + `,{"Binding":[{"command":"ALL"}],"Options":[{"use_pty":true}]}`:                    1,
		off + `,{"Binding":[{"command":"/usr/bin/id"}],"Options":[{"pam_session":true}]}`:        1,
		off + `,{"Binding":[{"command":"ALL","negated":true}],"Options":[{"pam_session":true}]}`: 1,
		`{"Options":[{"pam_session":false}]},` + ours:                                            0,
		ours + `,{"Binding":[{"username":"alice"}],"Options":[{"pam_session":false}]}`:           0,
		ours + `,{"Binding":[{"command":"/usr/bin/id"}],"Options":[{"pam_acct_mgmt":false}]}`:    1,
		ours + `,{"Binding":[{"cmndalias":"X"}],"Options":[{"pam_service":"other"}]}`:            1,
		`{"Options":[{"pam_session":false},{"pam_acct_mgmt":false}]}`:                            2,
		`{"Options":[{"pam_session":true},{"use_pty":true}]}`:                                    0,
		`{"Binding":[{"command":"/usr/bin/id"}],"Options":[{"pam_acct_mgmt":false}]},` + ours:    0,
	} {
		var all sudoers.File
		if err := json.Unmarshal([]byte(`{"Defaults":[`+defaults+`]}`), &all); err != nil {
			t.Fatal(err)
		}
		if got := ids(verifyAsksPAM(all)); len(got) != want {
			t.Errorf("%s: %q, want %d", defaults, got, want)
		}
	}
}

// Rules before our deny rule have an effect again once the host no longer enforces. Root's own rule always has.
func TestSudoRulesDisabledByOurDenyRuleAreListed(t *testing.T) {
	const deny = `{"User_List":[{"username":"ALL"},{"userid":0,"negated":true}],` +
		`"Cmnd_Specs":[{"runasusers":[{"username":"ALL"}],"Commands":[{"command":"ALL","negated":true}]}]}`
	rule := func(who string) string {
		return `{"User_List":[{` + who + `}],"Cmnd_Specs":[{"Commands":[{"cmndalias":"X"},{"command":"/bin/su","negated":true}]}]}`
	}
	var all sudoers.File
	text := `{"User_Specs":[` + rule(`"username":"root"`) + "," + rule(`"usergroup":"sudo"`) + "," + deny + "," +
		rule(`"username":"backup"`) + `]}`
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"a sudo rule for %sudo: X, !/bin/su"}, ineffectiveRules(all.Specs)); diff != "" {
		t.Error(diff)
	}
}

// The agent keeps earlier findings for the parts that an unread finding names.
func TestSudoersSyntaxErrorPreservesEarlierFindingsExceptWithSudoRS(t *testing.T) {
	for basic, want := range map[bool]finding.Parts{true: "", false: "sudo sudo_rules"} {
		if got := refusedLine(sudoers.Tools{Basic: basic}, errors.New("syntax error")); got.Withholds != want {
			t.Errorf("basic %v: %+v", basic, got)
		}
	}
}

func TestSudoersRuleForAnUnknownAccountBlocksSudoIfAnSSOUserMayOwnIt(t *testing.T) {
	for _, c := range []struct {
		account      string
		hasDirectory bool
		want         finding.Subject
	}{{"zoe", false, finding.AboutServiceAccount}, {"zoe", true, ""}, {"daemon", true, finding.AboutServiceAccount}} {
		rule := sudoers.Spec{Users: []sudoers.Item{{"username": c.account}}}
		if got := checkerOf(configfiles.Plan{HasDirectory: c.hasDirectory}).ruleAbout(rule); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestBreakglassSudoRuleIsExemptOnlyIfPolicyHasCustodians(t *testing.T) {
	rule := func(account string) sudoers.Spec { return sudoers.Spec{Users: []sudoers.Item{{"username": account}}} }
	with := checkerOf(configfiles.Plan{Breakglass: &policy.Breakglass{}})
	without := checkerOf(configfiles.Plan{})
	if !with.exempts(rule("breakglass")) || with.exempts(rule("alice")) || without.exempts(rule("breakglass")) {
		t.Error("exempts is wrong")
	}
}
