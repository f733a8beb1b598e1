package sudoersfile

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// everyForm has what cvtsudoers prints correctly.
const everyForm = `# a comment \
Defaults	env_reset, !lecture , passprompt="a \"b\", c"
Defaults env_keep += "A B", secure_path=/bin:/usr/bin
Defaults:ALL,!#0 passwd_tries=1
Defaults@db*, 10.0.0.0/8 noexec
Defaults>root targetpw
Defaults!/bin/a,PAGERS !authenticate
User_Alias OPS = alice, !bob, %ops : MORE = !OPS, "CORP\al", CORP\\bo, %domain\ users, a\x20b
Host_Alias H = db1, !+net, 2001:db8::/32, 192.0.2.1
Runas_Alias DB = postgres, #110
Cmd_Alias PAGERS = /bin/less, !/bin/more
#1001, %#200, %:ad, !!MORE H = (DB) NOPASSWD:NOEXEC: /bin/a  -x=1   a\,b\:c \
   /dev/*, !PAGERS, PASSWD: /usr/bin/, /bin/b "" : ALL=() ALL # why
ALL, !#0 ALL=(ALL:ALL) !ALL
bob ALL = NOTAFTER=20300101000000Z sudoedit /etc/x, (root) ^/bin/[ab]$ ^-(a|b),c$,\
  sha224:d14a028c2a3a2bc9476102bb288234c415a2b01f828ea62ac5b3e42f !/bin/c
`

func TestParseAgreesWithCvtsudoers(t *testing.T) {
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
	if scopes := strings.Join(got.Scopes, ""); scopes != ":@>!" {
		t.Errorf("the scopes are %s", scopes)
	}
}

func TestParseSkipsWhatVisudoRefuses(t *testing.T) {
	for _, line := range []string{"alice", "alice ALL=", "alice ALL=id", "alice ALL=(root ALL", "alice ALL=(root:) ALL",
		"alice ALL=/bin/ x", "alice ALL=/bin/a, \\\n (", "alice ALL=CWD=x ALL", "alice ALL=TIMEOUT=x ALL", "% ALL=ALL",
		"alice ALL=NOPASSWD ALL", "alice ALL=/bin/a = b", "alice ALL=/bin/a ^x", "alice ALL=sha256:00 ALL", "User_Alias ALL = x",
		"User_Alias a = x", "Defaults", "Defaults a b", "Defaults!/bin/a -x noexec", `alice ALL=/bin/a \x`} {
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

func TestReadHasBounds(t *testing.T) {
	doubling := "alice ALL=C0\nCmnd_Alias C30 = ALL\n"
	for i := range 30 {
		doubling += fmt.Sprintf("Cmnd_Alias C%d = C%d, C%[2]d\n", i, i+1)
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
