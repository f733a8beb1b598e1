package privileges

import (
	"os"
	"reflect"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/protocol/hostprivileges"
)

const newerKey = "ssh-mldsa44-ed25519 AAAAE3NzaC1tbGRzYTQ0LWVkMjU1MTkAAAABeA=="

func TestAuthorizedKeysAreParsedEvenIfTheSSHLibraryLacksTheirType(t *testing.T) {
	dsa, err := os.ReadFile("testdata/dss.pub")
	if err != nil {
		t.Fatal(err)
	}
	const printedBySSHKeygen = "SHA256:eyCZhXgoLhIg0Uy0klmLvzMCKDHKLeQC41xkg53NxvI"
	if k, isKey := parseKeyLine(string(dsa)); !isKey || ssh.FingerprintSHA256(k.public) != printedBySSHKeygen {
		t.Errorf("%+v", k)
	}
	for line, want := range map[string]hostprivileges.Key{
		"":                         {},
		" # " + newerKey:           {},
		"#restrict " + newerKey:    {},
		"ssh-rsa AAAA":             {},
		newerKey + " AAAAbbbb c\r": {Key: newerKey, Comment: "AAAAbbbb c"},
		`pty,command="a, \"b\" AAAAbbbb c"	` + newerKey: {Key: newerKey, Options: []string{"pty", `command="a, \"b\" AAAAbbbb c"`}},
	} {
		if got, _ := parseKeyLine(line); !reflect.DeepEqual(got.Key, want) {
			t.Errorf("%q: %+v", line, got.Key)
		}
	}
}

// A key is read back as it is listed.
func FuzzKeyLine(f *testing.F) {
	f.Add(`restrict,from="a" ` + newerKey + " comment")
	f.Fuzz(func(t *testing.T, line string) {
		first, isKey := parseKeyLine(line)
		if again, _ := parseKeyLine(first.Key.Key); isKey && again.Key.Key != first.Key.Key {
			t.Errorf("%q, then %q", first.Key.Key, again.Key.Key)
		}
	})
}
