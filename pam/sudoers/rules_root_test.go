//go:build root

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

// drawGrant generates a random grant with sudo rules that are valid in a policy.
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
func TestSudoParsesGeneratedRulesAsIntended(t *testing.T) {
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

func TestSudoParsesRulesForUnusualDirectoryAccountNames(t *testing.T) {
	for _, account := range []statement.Account{"ALICE", "NOPASSWD", `CORP\xab`, "o'brien@corp.example", "josé", "1.2.3.4"} {
		want := []Rule{{account, account, "20301231235959Z", "ALL"}}
		text, err := tools.render("", want)
		if err = errors.Join(err, tools.verify(t.Context(), text, want, nil)); err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	}
}

// The comparison gives the protection: it refuses every text with another meaning, even if sudo can parse it.
func TestGeneratedSudoersIsRefusedIfSudoReadsItDifferentlyThanIntended(t *testing.T) {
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
