//go:build root

package sudoersfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// everyForm is a sudoers file with the forms of syntax that cvtsudoers prints correctly.
const everyForm = `# a comment \
Defaults	env_reset, !lecture , passprompt="a \"b\", c"
Defaults env_keep += "A B", secure_path=/bin:/usr/bin
Defaults:ALL,!#0 passwd_tries=1
Defaults@db*, 10.0.0.0/8 noexec
Defaults>root targetpw
Defaults!/bin/a,PAGERS !authenticate
Defaults!/bin/b noexec
User_Alias OPS = alice, !bob, %ops : MORE = !OPS, "CORP\al", CORP\\bo, %domain\ users, a\x20b
Host_Alias H = db1, !+net, 2001:db8::/32, 192.0.2.1
Runas_Alias DB = postgres, #110
Cmd_Alias PAGERS = /bin/less, !/bin/more
#1001, %#200, %:ad, !!MORE H = (DB) NOPASSWD:NOEXEC: /bin/a  -x=1   a\,b\:c \
   /dev/*, !PAGERS, PASSWD: /usr/bin/, /bin/b "" : ALL=() ALL # why
ALL, !#0 ALL=(ALL:ALL) !ALL
svc\#7 ALL=(:staff) /bin/a b ^c
bob ALL = NOTAFTER=20300101000000Z sudoedit /etc/x, (root) ^/bin/[ab]$ ^-(a|b),c$,\
  sha224:d14a028c2a3a2bc9476102bb288234c415a2b01f828ea62ac5b3e42f, \
  sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855 !/bin/c
`

func TestSudoersParserAgreesWithCvtsudoers(t *testing.T) {
	out, err := system.Run(t.Context(), []byte(everyForm), "cvtsudoers", "-c", "/dev/null", "-e", "-f", "json", "-")
	if err != nil {
		t.Fatal(err)
	}
	want, err := sudoers.Parse(out)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range want.Specs {
		for i, c := range s.Commands { // it adds SETENV to ALL
			s.Commands[i].Options = append([]sudoers.Item(nil),
				slices.DeleteFunc(c.Options, func(o sudoers.Item) bool { return o["setenv"] != nil })...)
		}
	}
	got, err := Parse([]byte(everyForm))
	if diff := cmp.Diff(want, got.File); diff != "" || err != nil || got.Skipped != nil {
		t.Error(err, got.Skipped, diff)
	}
	if scopes := strings.Join(got.Scopes, ""); scopes != ":@>!!" {
		t.Errorf("the scopes are %s", scopes)
	}
}

func TestSudoersParserSkipsLinesThatVisudoRefuses(t *testing.T) {
	for _, line := range []string{"alice", "alice ALL=", "alice ALL=id", "alice ALL=(root ALL", "alice ALL=(root:) ALL",
		"alice ALL=/bin/ x", "alice ALL=/bin/a, \\\n (", "alice ALL=CWD=x ALL", "alice ALL=TIMEOUT=x ALL", "% ALL=ALL",
		"alice ALL=NOPASSWD ALL", "alice ALL=/bin/a = b", "alice ALL=/bin/a ^x", "alice ALL=sha256:00 ALL", "User_Alias ALL = x",
		"User_Alias a = x", "Defaults", "Defaults a b", "Defaults!/bin/a -x noexec", `alice ALL=/bin/a \x`,
		"User_Alias CWD = x", "User_Alias A = x : A = y", "+ ALL=ALL", "alice %web=ALL", "@include /a b", "alice ALL=,",
		"sha224:d14a028c2a3a2bc9476102bb288234c415a2b01f828ea62ac5b3e42f alice ALL=ALL"} {
		text := []byte(line + "\nbob ALL=ALL\n")
		got, err := Parse(text)
		if err != nil || len(got.Skipped) != 1 || len(got.Defaults) > 0 || len(got.Specs) != 1 || got.Specs[0].UserNames() != "bob" {
			t.Errorf("%q: %+v, %v", line, got, err)
		}
		if _, err := system.Run(t.Context(), text, "visudo", "-c", "-f", "-"); err == nil {
			t.Errorf("visudo takes %q", line)
		}
	}
}

func TestSudoersParsingLimitsAliasExpansionAndSize(t *testing.T) {
	doubling := "alice ALL=C0\nCmnd_Alias C30 = ALL\n"
	for i := range 30 {
		doubling += fmt.Sprintf("Cmnd_Alias C%d = C%d, C%[2]d\n", i, i+1)
	}
	if _, err := Parse([]byte(doubling)); err == nil {
		t.Error("Parse expands aliases without a limit")
	}
	for want, text := range map[string]string{"names and commands": doubling, "levels": "@include sudoers\n"} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/sudoers", []byte(text), 0o440); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(dir, "db1", "/sudoers"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// These are forms that cvtsudoers refuses, or prints ambiguously.
func TestSudoersParserHandlesUndefinedRecursiveAndNegatedAliases(t *testing.T) {
	for text, want := range map[string]string{
		"NOBODY WEB=(DB) TOOLS, /bin/a":          "username:NOBODY hostname:WEB username:DB command:/bin/a",
		"User_Alias A = A, bob\nA ALL=ALL":       "username:A username:bob hostname:ALL command:ALL",
		"User_Alias A = bob\n!A ALL=(:) ALL":     "negated:true username:bob hostname:ALL username: command:ALL",
		"User_Alias A = bob, (\nA ALL=ALL":       "username:A hostname:ALL command:ALL",
		`"ALL", 10.1.2.3 ALL=ALL`:                `username:"ALL" username:10.1.2.3 hostname:ALL command:ALL`,
		`"%#x", "#y" ALL=ALL`:                    "usergroup:#x username:#y hostname:ALL command:ALL",
		"alice ALL=(abc::) ALL\nb ALL=(a:b) ALL": "username:b hostname:ALL username:a command:ALL",
	} {
		got, err := Parse([]byte(text))
		if err != nil || len(got.Specs) != 1 {
			t.Fatalf("%q: %+v, %v", text, got, err)
		}
		rule := got.Specs[0]
		var all []map[string]any
		for _, item := range slices.Concat(rule.Users, rule.Hosts, rule.Commands[0].Users, rule.Commands[0].Commands) {
			all = append(all, item)
		}
		if items := strings.NewReplacer("map[", "", "[", "", "]", "").Replace(fmt.Sprint(all)); items != want {
			t.Errorf("%q: got %s, want %s", text, items, want)
		}
	}
}

func TestSkippedSudoersLineReportsItsFirstSyntaxError(t *testing.T) {
	got, _ := Parse([]byte("\nalice (x) \\\n ALL, \\\n ALL\n"))
	if want := "sudoers line 2: expected a name,"; len(got.Skipped) != 1 ||
		!strings.HasPrefix(got.Skipped[0].Error(), want) {
		t.Errorf("%v, want %q", got.Skipped, want)
	}
}

// writeRules writes sudoers files below root. Each starts with a rule for the account that has the file's name,
// followed by the given text.
func writeRules(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755),
			os.WriteFile(path, []byte(filepath.Base(name)+" ALL=ALL\n"+text), 0o440)); err != nil {
			t.Fatal(err)
		}
	}
}

func usersOf(read Sudoers) string {
	var names []string
	for _, rule := range read.Specs {
		names = append(names, rule.UserNames())
	}
	return strings.Join(names, " ")
}

func TestSudoersParserFollowsTheSameIncludesAsSudo(t *testing.T) {
	root := t.TempDir()
	writeRules(t, root, map[string]string{
		"etc/main": "@include on_%h\n@include /missing\n@include /etc/rejected x\n@includedir /missing\n" +
			"@includedir /etc/d\n#includedir /etc/open\n",
		"etc/on_db1": "", "etc/rejected": "", "etc/open/open": "", "etc/d/a.bak": "", "etc/d/a~": "", "etc/d/sub/x": "",
		"etc/d/group_reads": "", "etc/d/root_writes": "", "etc/d/group_writes": "", "etc/d/all_write": "",
		"etc/d/owned": "",
	})
	d := root + "/etc/d/"
	if err := errors.Join(os.Chown(d+"group_reads", 0, 7), os.Chmod(d+"root_writes", 0o660),
		os.Chown(d+"group_writes", 0, 7), os.Chmod(d+"group_writes", 0o660), os.Chmod(d+"all_write", 0o446),
		os.Chown(d+"owned", 7, 0), os.Chmod(root+"/etc/open", 0o757)); err != nil {
		t.Fatal(err)
	}
	got, err := Read(root, "db1.example", "/etc/main")
	if users := usersOf(got); err != nil || users != "main on_db1 group_reads root_writes" || len(got.Skipped) != 5 ||
		got.Special != nil {
		t.Errorf("rules for %s, skipped %q, special %q, %v", users, got.Skipped, got.Special, err)
	}
}

// What cannot be read could have any rule in it.
func TestReadingSudoersFailsIfAnIncludedFileIsUnreadable(t *testing.T) {
	for _, line := range []string{"@includedir /main", "@include /main/x", "@include /memory"} {
		root := t.TempDir()
		writeRules(t, root, map[string]string{"d/skipped.bak": "",
			"main": strings.Repeat("@include /empty\n@includedir /d\n", maxDepth) + line})
		if err := os.WriteFile(root+"/empty", nil, 0o440); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("/proc/self/mem",
			root+"/memory"); err != nil { // a regular file whose start cannot be read
			t.Fatal(err)
		}
		if got, err := Read(root, "", "/main"); err == nil || usersOf(got) != "main" {
			t.Errorf("%s: rules for %s, %v", line, usersOf(got), err)
		}
	}
	if _, err := Read(t.TempDir(), "", "/main"); err == nil {
		t.Error("a missing sudoers is no error")
	}
}

func TestTheLargestAllowedSudoersIsReadWhole(t *testing.T) {
	r := &reader{items: maxItems - 1}
	r.Specs = []sudoers.Spec{{Users: []sudoers.Item{{"username": "alice"}}}}
	r.expandAliases()
	if r.failed != nil || usersOf(r.Sudoers) != "alice" {
		t.Errorf("%+v, %v", r.Specs, r.failed)
	}
}

func TestIncludesAreReadUpToTheLimits(t *testing.T) {
	root := t.TempDir()
	for n := range maxDepth + 1 {
		writeRules(t, root, map[string]string{fmt.Sprint("f", n): fmt.Sprintf("@include f%d\n", n+1)})
	}
	writeRules(t, root, map[string]string{"f9": "", "most": strings.Repeat("@include x\n", maxFiles-1),
		"more": strings.Repeat("@include x\n", maxFiles+20)})
	for file, failures := range map[string]int{"/f1": 0, "/f0": 1, "/most": 0, "/more": maxDepth} {
		if _, err := Read(root, "", file); strings.Count(fmt.Sprint(err), "more than") != failures {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(everyForm))
	for end := range len(everyForm) / 16 {
		f.Add([]byte(everyForm[:end*16]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, _ := Parse(text)
		if len(got.SpecsFrom) != len(got.Specs) || len(got.Scopes) != len(got.Defaults) {
			t.Errorf("%+v", got)
		}
	})
}
