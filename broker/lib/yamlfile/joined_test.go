package yamlfile

import (
	"strings"
	"testing"
)

func TestAccidentallyJoinedListItemsAreReportedWithLineNumber(t *testing.T) {
	const command = "f:2:3: this is read as one command"
	for name, c := range map[string]struct{ file, want string }{
		"a forgotten dash":        {"c:\n  - /bin/rm x\n    /opt/restart\n", command},
		"and an empty line":       {"c:\n  - /bin/rm x\n\n    /opt/restart\n", command},
		"and more items":          {"c:\n  - /bin/rm x\n    /opt/restart\n  - /bin/id\nd: e\n", command},
		"and CRLF":                {"c:\r\n  - /bin/rm x\r\n    /opt/restart\r\n", command},
		"a dash without a space":  {"c:\n  - /bin/rm x\n    -/opt/restart\n", command},
		"a comma":                 {"c:\n  - /bin/rm x, /opt/restart\n", command},
		"a comma without a space": {"c:\n  - /bin/rm x,/usr/sbin/reboot\n", command},
		"a comma in quotes":       {"c:\n  - \"/bin/rm x, /opt/restart\"\n", command},
		"a setting":               {"a: b\nd: text\n  second_factor:totp\ne: f\n", `f:2:4: "second_factor:totp" is read`},
		"a setting with =":        {"d: text\n  record = all\n", `f:1:4: "record = all" is read`},
		"a setting after a key":   {"k:\n  - ssh-ed25519 AAAA zoe\n    account:z\n", `f:2:3: "account:z" is read`},

		"separate items":    {"c:\n  - /bin/a\n  - /bin/b\nd: [/bin/a, /bin/b,\n  /bin/c]\n", ""},
		"paths on one line": {"c: /bin/nice /bin/du --dirs=/a,/b\n", ""},
		"wrapped arguments": {"c: /bin/systemctl\n  restart\n  --kill-whom=all\n", ""},
		"wrapped prose":     {"d: read /etc, /var and\n  /srv, see\n  https://wiki.example\n", ""},
		"a comment":         {"#/bin/a, /bin/b\nc: d\n", ""},
		"a certificate":     {"ca: |\n  -----BEGIN CERTIFICATE-----\n  /AAA\n  ag==\n  abc=\n  -----END CERTIFICATE-----\n", ""},
	} {
		got := JoinedValues("f", []byte(c.file)).Error()
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func FuzzJoinedValuesAreOneLineEach(f *testing.F) {
	f.Add([]byte("c:\n  - /bin/rm x\n    /bin/id\nd: text\n  a:b\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, warning := range JoinedValues("f", data) {
			if strings.ContainsAny(warning.Msg, "\n\r\x1b") {
				t.Errorf("%q", warning.Msg)
			}
		}
	})
}
