package policy

import (
	"strings"
	"testing"
)

func TestParseCommandRefusesUnsafeSudoCommands(t *testing.T) {
	for what, text := range map[string]string{
		"nothing":                   "",
		"a relative path":           "bin/id",
		"all in lower case":         "all",
		"ALL with an argument":      "ALL x",
		"a directory":               "/usr/bin/",
		"the root directory":        "/",
		"a path that climbs":        "/usr/../bin/id",
		"a step that is a dot":      "/usr/./bin/id",
		"a double slash":            "/usr//bin/id",
		"a wildcard":                "/usr/bin/*",
		"a regular expression":      "^/usr/bin/.*$",
		"arguments by expression":   "/usr/bin/id ^.*$",
		"an argument that climbs":   "/usr/bin/cat /var/../etc/shadow",
		"an option that climbs":     "/usr/bin/cat --file=../x",
		"a remote path that climbs": "/usr/bin/scp host:../x",
		"only dots":                 "/usr/bin/cat ..",
		"two spaces":                "/usr/bin/id  -u",
		"a space at the end":        "/usr/bin/id ",
		"a space at the start":      " /usr/bin/id",
		"a tab":                     "/usr/bin/id\t-u",
		"a newline":                 "/usr/bin/id\nALL ALL=(ALL) ALL",
		"a carriage return":         "/usr/bin/id\r",
		"a NUL":                     "/usr/bin/id\x00",
		"a backslash":               `/usr/bin/id \,`,
		"a backslash at the end":    `/usr/bin/id\`,
		"empty quotes":              `/usr/bin/id ""`,
		"quotes":                    `/usr/bin/id "-u"`,
		"a comment":                 "/usr/bin/id #x",
		"a second command":          "/usr/bin/id, /bin/sh",
		"a comma in the path":       "/usr/bin/i,d",
		"a colon in the path":       "/usr/bin/i:d",
		"an equals sign in path":    "/usr/bin/i=d",
		"a tag":                     "NOPASSWD: /usr/bin/id",
		"a negation":                "!/usr/bin/id",
		"an alias":                  "SHELLS",
		"sudoedit":                  "sudoedit /etc/hosts",
		"sudoedit by path":          "/usr/bin/sudoedit /etc/hosts",
		"the built-in list":         "list",
		"a digest":                  "sha224:0GomF8mNN3wlDt1HD9XldjJ3SNgpFdbjO1+NsQ== /usr/bin/id",
		"a home directory":          "/usr/bin/cat ~root/x",
		"a variable":                "/usr/bin/cat $HOME",
		"a letter beyond ASCII":     "/usr/bin/ïd",
		"invalid UTF-8":             "/usr/bin/\xff",
		"too long":                  "/" + strings.Repeat("a", MaxCommand),
	} {
		t.Run(what, func(t *testing.T) {
			if c, err := ParseCommand(text); err == nil || c != "" {
				t.Errorf("%q was read as %q", text, c)
			}
		})
	}
}

func TestSpecialCharactersInCommandsAreEscapedForSudoers(t *testing.T) {
	for text, want := range map[string]string{
		"ALL":                                   "ALL",
		"/usr/bin/id":                           `/usr/bin/id ""`,
		"/usr/bin/systemctl restart x@1.socket": `/usr/bin/systemctl restart x@1.socket`,
		"/usr/bin/setfacl -m u:a:rx,g:b:r /srv": `/usr/bin/setfacl -m u\:a\:rx\,g\:b\:r /srv`,
		"/usr/bin/env A=b /usr/bin/id":          `/usr/bin/env A\=b /usr/bin/id`,
	} {
		c, err := ParseCommand(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Sudoers(); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}

func TestSudoRuleCoversOtherAccountsOnlyIfItAllowsEveryCommandAsRoot(t *testing.T) {
	for _, c := range []struct {
		rule SudoRule
		want bool
	}{
		{SudoRule{As: "postgres", Commands: []Command{"/usr/bin/id"}}, true},
		{SudoRule{As: "root", Commands: []Command{All}}, true},
		{SudoRule{As: "root", Commands: []Command{"/usr/bin/id"}}, false},
		{SudoRule{As: "deploy", Commands: []Command{All}}, false},
	} {
		if RunsAs(c.rule, "postgres") != c.want {
			t.Errorf("%v as postgres: want %v", c.rule, c.want)
		}
	}
}
