package policy

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement/signtest"

	"golang.org/x/crypto/ssh"
)

func TestWildcardsInExemptSudoCommandsAreValidated(t *testing.T) {
	for text, want := range map[string]struct {
		refusal, warning string
		onlyLastStar     bool
	}{
		"/usr/sbin/smartctl -x /dev/*":       {warning: "any file"},
		"/usr/lib/nagios/check_disk *":       {warning: "any file", onlyLastStar: true},
		"/bin/x -w 5,6 *":                    {warning: "any file", onlyLastStar: true},
		"/bin/x * *":                         {warning: "any file"},
		"/usr/sbin/smartctl -x /dev/sd?":     {warning: "a space"},
		"/usr/sbin/smartctl -x /dev/sd[a-z]": {},
		"/usr/bin/* x":                       {refusal: "path"},
		"/usr/bin/ *":                        {refusal: "one file"},
		"ALL":                                {refusal: "absolute path"},
		"/usr/bin/sudoedit *":                {refusal: "sudoedit"},
		"/bin/x y":                           {refusal: "under commands"},
		"/bin/x ^.*$":                        {refusal: "contains"},
		"/bin/x *\nALL ALL=ALL":              {refusal: "contains"},
		"/bin/x [!a] *":                      {refusal: "contains"},
		"/bin/x ../*":                        {refusal: ".."},
		"/bin/x " + strings.Repeat("*", 512): {refusal: "longer"},
	} {
		p, err := ParsePattern(text)
		if (err != nil) != (want.refusal != "") || (err != nil && !strings.Contains(err.Error(), want.refusal)) {
			t.Errorf("%q: %v, want %q", text, err, want.refusal)
		}
		if got := p.Warning(); (got == "") != (want.warning == "") || !strings.Contains(got, want.warning) ||
			p.OnlyLastStar() != want.onlyLastStar {
			t.Errorf("%q warns %q; only a last star: %t", text, got, p.OnlyLastStar())
		}
	}
}

// A pattern stays one command of one line of sudoers.
func FuzzParsePattern(f *testing.F) {
	f.Add("/bin/x -a=b,c:d /dev/sd[a-z]* ?")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParsePattern(text)
		bare := strings.NewReplacer(`\,`, "", `\:`, "", `\=`, "").Replace(p.Sudoers())
		if err == nil && strings.ContainsAny(bare, ",:=\\\n#!^\"") {
			t.Errorf("%q is written as %q", text, p.Sudoers())
		}
	})
}

const exemptKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"

func TestParseExemptKeyRefusesInvalidAccountKeyOrCommand(t *testing.T) {
	for want, c := range map[string][4]string{
		"account":        {"../x", exemptKey, "id"},
		"custodians":     {"breakglass", exemptKey, "id"},
		"type and base6": {"postgres", "", "id"},
		"key \"restrict": {"postgres", "restrict " + exemptKey, "id"},
		"no command":     {"postgres", exemptKey, " "},
		"one line":       {"postgres", exemptKey, "id\n" + exemptKey},
		"backslash":      {"postgres", exemptKey, `id \`},
		"longer":         {"postgres", exemptKey, strings.Repeat("x", 1025)},
		"addresses":      {"postgres", exemptKey, "id", `*",pty,from="*`},
	} {
		if _, err := ParseExemptKey(c[0], c[1], c[2], c[3], false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", c, err, want)
		}
	}
}

// The line of an exempt key has its options and no others.
func FuzzParseExemptKey(f *testing.F) {
	f.Add(`echo "a\"b",pty`, "10.0.0.0/8,!10.0.0.1")
	f.Fuzz(func(t *testing.T, command, from string) {
		k, err := ParseExemptKey("postgres", exemptKey+" comment", command, from, false)
		if err != nil {
			return
		}
		_, comment, options, rest, err := ssh.ParseAuthorizedKey([]byte(k.AuthorizedKey()))
		if err != nil || comment != "" || len(rest) > 0 || len(options) != 2+min(1, len(from)) ||
			strings.ReplaceAll(options[1], `\"`, `"`) != `command="`+command+`"` {
			t.Errorf("%s has the options %q: %v", k.AuthorizedKey(), options, err)
		}
	})
}

func TestExemptKeyOptionsAndCommandsHaveLengthLimits(t *testing.T) {
	longest := strings.Repeat("a", maxKeyOption)
	for from, want := range map[string]bool{"": true, longest: true, longest + "a": false} {
		k, err := ParseExemptKey("backup", exemptKey, longest, from, false)
		if (err == nil) != want || (want && strings.Contains(k.AuthorizedKey(), "from=") != (from != "")) {
			t.Errorf("from has %d bytes: %.40s, %v", len(from), k.AuthorizedKey(), err)
		}
	}
	if _, err := ParseExemptKey("backup", "none", "", "", false); err == nil || !strings.Contains(err.Error(), `key "none"`) {
		t.Errorf("without a key: %v", err)
	}
	for _, size := range []int{MaxCommand, MaxCommand + 1} {
		_, errCommand := ParseCommand("/bin/ls " + longest[:size-8])
		_, errPattern := ParsePattern("/bin/ls [a-z]" + longest[:size-13])
		if want := size == MaxCommand; (errCommand == nil) != want || (errPattern == nil) != want {
			t.Errorf("%d bytes: %v; %v", size, errCommand, errPattern)
		}
	}
}

func TestExemptKeyThatAllowsAnyCommandHasNoForcedCommand(t *testing.T) {
	k, err := ParseExemptKey("backup", exemptKey, "", "", true)
	if err != nil || k.AuthorizedKey() != "restrict,pty,port-forwarding "+exemptKey {
		t.Errorf("got %q, %v", k.AuthorizedKey(), err)
	}
	if _, err := ParseExemptKey("backup", exemptKey, "id", "", true); err == nil {
		t.Error("a command was accepted together with any_command")
	}
}

func TestExemptKeyMayBeRSAButNotCertificate(t *testing.T) {
	certificate := &ssh.Certificate{Key: signer("backup").PublicKey(), CertType: ssh.UserCert}
	if err := signtest.SignCertificate(certificate, signer("ca")); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		line string
		want bool
	}{
		"2048-bit RSA":       {string(ssh.MarshalAuthorizedKey(signtest.RSA(2048).PublicKey())), true},
		"a certificate":      {string(ssh.MarshalAuthorizedKey(certificate)), false},
		"a mislabelled type": {strings.Replace(exemptKey, "ssh-ed25519", "ssh-rsa", 1), false},
	} {
		if _, err := ParseExemptKey("backup", c.line, "id", "", false); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
