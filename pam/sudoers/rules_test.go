package sudoers

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// stem27 is the stem of an arbitrary grant.
const stem27 = broker.Stem("abcdefghijklmnopqrstuvwx27")

var tools = Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers"}

func TestCheckOfGeneratedRulesRefusesSudoersSyntaxThatWeNeverWrite(t *testing.T) {
	const (
		rule = `{"User_List":[{"username":"alice"}],"Host_List":[{"hostname":"ALL"}],"Cmnd_Specs":[{"runasusers":` +
			`[{"username":"root"}],"Options":[{"authenticate":false}],"Commands":[{"command":"/bin/id -u"}]}]}`
		file = `{"User_Specs":[` + rule + `]}`
	)
	if rules, err := readBack([]byte(file), "", nil); err != nil || len(rules) != 1 {
		t.Fatalf("%v, %v", rules, err)
	}
	if rules, err := readBack([]byte("{}"), "/log", []Item{}); err != nil || len(rules) != 0 {
		t.Errorf("an empty file: %v, %v", rules, err)
	}
	for _, edit := range [][2]string{
		{`]}]}]}`, `]}]}],"User_Aliases":{}}`},
		{`"username":"alice"`, `"usergroup":"alice"`},
		{`"username":"root"`, `"userid":0`},
		{`/bin/id -u`, `/bin/id`},
		{`false}`, `false},{"runcwd":"*"}`},
	} {
		if rules, err := readBack([]byte(strings.Replace(file, edit[0], edit[1], 1)), "", nil); err == nil {
			t.Errorf("%s was read as %v", edit[1], rules)
		}
	}
	defaults := `{"Defaults":[{"Binding":[{"username":"alice"}],"Options":[{"log_output":false}]}],` + file[1:]
	if _, err := readBack([]byte(defaults), "", []Item{{"log_output": true}}); err == nil {
		t.Error("other Defaults were accepted")
	}
}

// Only values of the right type become text. Each of these would add or change a rule.
func TestValuesThatCouldInjectASudoersRuleAreRefused(t *testing.T) {
	good := Rule{"alice", "root", "20301231235959Z", "/usr/bin/id"}
	for sentence, edit := range map[string]func(*Rule){
		"a newline in the account":    func(r *Rule) { r.Account = "alice ALL=(ALL) NOPASSWD: ALL\nalice" },
		"a comma in the account":      func(r *Rule) { r.Account = "alice,mallory" },
		"ALL for an account":          func(r *Rule) { r.Account = "ALL" },
		"a negated account":           func(r *Rule) { r.Account = "!root" },
		"a uid for an account":        func(r *Rule) { r.Account = "#0" },
		"no account":                  func(r *Rule) { r.Account = "" },
		"ALL to run as":               func(r *Rule) { r.As = "ALL" },
		"a closed bracket to run as":  func(r *Rule) { r.As = "root) NOPASSWD: ALL #" },
		"nobody to run as":            func(r *Rule) { r.As = "" },
		"a newline in the command":    func(r *Rule) { r.Command = "/usr/bin/id\nalice ALL=(ALL) NOPASSWD: ALL" },
		"a comma in the path":         func(r *Rule) { r.Command = "/usr/bin/id,ALL" },
		"a backslash in the command":  func(r *Rule) { r.Command = `/usr/bin/id \` },
		"a wildcard in the command":   func(r *Rule) { r.Command = "/usr/bin/* x" },
		"a comment in the command":    func(r *Rule) { r.Command = "/usr/bin/id #" },
		"a quote in the command":      func(r *Rule) { r.Command = `/usr/bin/id ""` },
		"a relative command":          func(r *Rule) { r.Command = "id" },
		"sudoedit":                    func(r *Rule) { r.Command = "sudoedit /etc/hosts" },
		"no command":                  func(r *Rule) { r.Command = "" },
		"no end":                      func(r *Rule) { r.NotAfter = "" },
		"an end with words behind it": func(r *Rule) { r.NotAfter = "20301231235959Z NOPASSWD: ALL" },
	} {
		t.Run(sentence, func(t *testing.T) {
			r := good
			edit(&r)
			if text, err := tools.render(stem27, []Rule{r}); err == nil {
				t.Errorf("rendered:\n%s", text)
			}
		})
	}
	if _, err := tools.render(stem27, []Rule{good}); err != nil {
		t.Errorf("the good one: %v", err)
	}
}

// sudo obeys a rule while now ≤ NOTAFTER, in whole seconds; our windows are half open.
func TestRuleEndsWithTheLastSecondOfTheWindow(t *testing.T) {
	until, err := statement.ParseTime("2026-11-23T09:00:00Z")
	if err != nil {
		t.Fatal(err)
	}
	if got := NotAfter(until); got != "20261123085959Z" {
		t.Errorf("NOTAFTER=%s", got)
	}
}

func TestGrantWithoutSudoHasNoFile(t *testing.T) {
	dir := t.TempDir()
	if err := tools.WriteRules(t.Context(), dir,
		broker.Grant{Stem: stem27, Account: "alice", Until: 2_000_000_000}); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
		t.Errorf("%d files, %v", len(entries), err)
	}
}
