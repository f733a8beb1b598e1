package sudoers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// stem27 is a grant's.
const stem27 = broker.Stem("abcdefghijklmnopqrstuvwx27")

var tools = Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers"}

// drawGrant draws any grant whose sudo rules policy lets through.
func drawGrant(t *rapid.T) broker.Grant {
	account := rapid.StringMatching(`[a-z_][a-z0-9_-]{0,30}`)
	path := rapid.StringMatching(`(/[A-Za-z0-9_+-][A-Za-z0-9_.+-]{0,8}){1,4}`)
	argument := rapid.StringMatching(`[A-Za-z0-9_.+/@%:=,-]{1,20}`)
	command := rapid.Custom(func(t *rapid.T) policy.Command {
		if rapid.IntRange(0, 5).Draw(t, "kind") == 0 {
			return policy.All
		}
		words := append([]string{path.Draw(t, "path")}, rapid.SliceOfN(argument, 0, 4).Draw(t, "arguments")...)
		return policy.Command(strings.Join(words, " "))
	}).Filter(func(c policy.Command) bool { _, err := policy.ParseCommand(string(c)); return err == nil })
	g := broker.Grant{Stem: stem27, Account: statement.Account(account.Draw(t, "account")),
		Until: statement.Time(rapid.Int64Range(1_700_000_000, 4_000_000_000).Draw(t, "until"))}
	for range rapid.IntRange(1, 3).Draw(t, "rules") {
		g.Sudo = append(g.Sudo, policy.SudoRule{As: statement.Account(account.Draw(t, "as")),
			Commands: rapid.SliceOfN(command, 1, 4).Draw(t, "commands")})
	}
	return g
}

// sudo's own parsers read all rules that policy allows exactly as intended.
func TestSudoReadsRulesAsMeant(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := drawGrant(t)
		want := RulesOf(g)
		text, err := tools.render(g.Stem, want)
		if err != nil {
			t.Fatal(err)
		}
		if err := tools.verify(t.Context(), text, want, nil); err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
	})
}

func TestSudoReadsAccountsOfDirectories(t *testing.T) {
	for _, account := range []statement.Account{"ALICE", "NOPASSWD", `CORP\xab`, "o'brien@corp.example", "josé", "1.2.3.4"} {
		want := []Rule{{account, account, "20301231235959Z", "ALL"}}
		text, err := tools.render("", want)
		if err = errors.Join(err, tools.verify(t.Context(), text, want, nil)); err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	}
}

// The comparison gives the protection: it refuses every text with another meaning, even if sudo can parse it.
func TestReadBackRefusesOtherRules(t *testing.T) {
	want := []Rule{{"alice", "root", "20301231235959Z", "/usr/bin/systemctl restart postgresql"}}
	const rule = "alice ALL=(root) NOTAFTER=20301231235959Z NOPASSWD: /usr/bin/systemctl restart postgresql\n"
	if err := tools.verify(t.Context(), []byte(rule), want, nil); err != nil {
		t.Fatalf("the meant one: %v", err)
	}
	for sentence, text := range map[string]string{
		"empty":                       "",
		"torn behind the path":        "alice ALL=(root) NOTAFTER=20301231235959Z NOPASSWD: /usr/bin/systemctl",
		"torn in an argument":         rule[:len(rule)-4],
		"any arguments":               strings.Replace(rule, " restart postgresql", "", 1),
		"a wildcard":                  strings.Replace(rule, "postgresql", "*", 1),
		"a pattern":                   strings.Replace(rule, "restart postgresql", "^.*$", 1),
		"another account":             strings.Replace(rule, "alice", "mallory", 1),
		"a group":                     strings.Replace(rule, "alice", "%alice", 1),
		"a numeric uid":               strings.Replace(rule, "alice", "#1001", 1),
		"everybody":                   strings.Replace(rule, "alice", "ALL", 1),
		"as anybody":                  strings.Replace(rule, "(root)", "(ALL)", 1),
		"as root or postgres":         strings.Replace(rule, "(root)", "(root, postgres)", 1),
		"with a group to run as":      strings.Replace(rule, "(root)", "(root:adm)", 1),
		"a later end":                 strings.Replace(rule, "2030", "2031", 1),
		"no end":                      strings.Replace(rule, "NOTAFTER=20301231235959Z ", "", 1),
		"a password asked":            strings.Replace(rule, "NOPASSWD: ", "", 1),
		"the environment kept":        strings.Replace(rule, "NOPASSWD:", "NOPASSWD: SETENV:", 1),
		"one command more":            strings.Replace(rule, "\n", ", /usr/bin/id \"\"\n", 1),
		"one rule more":               rule + "alice ALL=(root) NOTAFTER=20301231235959Z NOPASSWD: ALL\n",
		"the rule twice":              rule + rule,
		"a default":                   rule + "Defaults !pam_acct_mgmt\n",
		"an alias":                    "User_Alias PIM = alice\n" + rule,
		"an include":                  rule + "@include /etc/sudoers\n",
		"not sudoers at all":          "{}",
		"a second user to run as":     strings.Replace(rule, "\n", ", (postgres) /usr/bin/id \"\"\n", 1),
		"a negated account":           strings.Replace(rule, "alice", "!alice", 1),
		"a negated command":           strings.Replace(rule, ": /usr", ": !/usr", 1),
		"a password asked explicitly": strings.Replace(rule, "NOPASSWD", "PASSWD", 1),
		"one host only":               strings.Replace(rule, "ALL=", "db1=", 1),
		"another working directory":   strings.Replace(rule, "NOPASSWD:", "CWD=* NOPASSWD:", 1),
	} {
		t.Run(sentence, func(t *testing.T) {
			if tools.verify(t.Context(), []byte(text), want, nil) == nil {
				t.Errorf("accepted:\n%s", text)
			}
		})
	}
}

func TestReadBackRefusesWhatOurRulesNeverHave(t *testing.T) {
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

func TestRulesAreWrittenOnlyIfSudoConfirmsThem(t *testing.T) {
	g := broker.Grant{Stem: stem27, Account: "o'brien", Until: 2_000_000_000,
		Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{"/usr/bin/id"}}}}
	basic := visudoWithout(t, "xo.brien")
	basic.Basic = true
	for want, given := range map[string]Tools{
		"/usr/bin/false -c -s":      {Visudo: "/usr/bin/false", Cvtsudoers: tools.Cvtsudoers},
		"/usr/bin/false -c /dev":    {Visudo: tools.Visudo, Cvtsudoers: "/usr/bin/false"},
		"does not read the":         {Visudo: tools.Visudo, Cvtsudoers: "/usr/bin/echo"},
		"would confuse the account": basic,
	} {
		dir := t.TempDir()
		err := given.WriteRules(t.Context(), dir, g)
		if entries, _ := os.ReadDir(dir); len(entries) > 0 || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v with %d files, want %q", err, len(entries), want)
		}
	}
	if tools.WriteRules(t.Context(), "/nonexistent", g) == nil {
		t.Error("rules count as written to a missing directory")
	}
	g.Account = "ALL"
	if err := (Tools{Visudo: "/usr/bin/true", Basic: true}).WriteRules(t.Context(), t.TempDir(), g); err == nil {
		t.Error("an invalid account was accepted")
	}
}

// Only values of the right type become text. Each of these would add or change a rule.
func TestRenderRefusesUnsafeValues(t *testing.T) {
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

// A file gets its final name, without dot or tilde, only when it is complete. An existing file is replaced and never
// written in place.
func TestRuleFilesAppearWholeOrNotAtAll(t *testing.T) {
	dir := t.TempDir()
	g := broker.Grant{Stem: stem27, Account: "alice", Until: 2_000_000_000,
		Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{"/usr/bin/id"}}}}
	if err := tools.WriteRules(t.Context(), dir, g); err != nil {
		t.Fatal(err)
	}
	before, err := os.Stat(filepath.Join(dir, "g-"+string(stem27)))
	if err != nil || before.Mode().Perm() != sudoersMode {
		t.Fatalf("%v, %v", before, err)
	}
	if err := tools.WriteRules(t.Context(), dir, g); err != nil {
		t.Fatal(err)
	}
	after, err := os.Stat(filepath.Join(dir, "g-"+string(stem27)))
	if err != nil || os.SameFile(before, after) {
		t.Error("the file was written in place")
	}
	g.Sudo = slices.Clone(g.Sudo)
	g.Sudo[0].Commands = []policy.Command{"/usr/bin/id\nmallory ALL=(ALL) ALL"}
	if err := tools.WriteRules(t.Context(), dir, g); err == nil {
		t.Error("a hostile rule was written")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("%d files, %v", len(entries), err)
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
