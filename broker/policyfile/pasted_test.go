package policyfile

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPolicyParsesSameWithByteOrderMarkUTF16OrCRLF(t *testing.T) {
	plain := string(content(t, "testdata/good/every_field.yaml"))
	want, err := Read("policy.yaml", []byte(plain))
	if err != nil {
		t.Fatal(err)
	}
	utf16 := []byte{0xff, 0xfe}
	for _, r := range plain {
		utf16 = append(utf16, byte(r), byte(r>>8))
	}
	for sentence, saved := range map[string]string{
		"with a byte order mark":             "\ufeff" + plain,
		"in UTF-16":                          string(utf16),
		"with CRLF":                          strings.ReplaceAll(plain, "\n", "\r\n"),
		"with True":                          strings.ReplaceAll(plain, ": true", ": True"),
		"with two spaces in keys":            strings.ReplaceAll(plain, " AAAA", "  AAAA"),
		"with a no-break space in a comment": "# a\u00a0b\n" + plain,
	} {
		got, err := Read("policy.yaml", []byte(saved))
		if diff := cmp.Diff(want, got, unindexed); err != nil || diff != "" || saved == plain {
			t.Errorf("%s: %v\n%.300s", sentence, err, diff)
		}
	}
}

func TestCopyPasteMistakesInPolicyGetSpecificErrors(t *testing.T) {
	plain := string(content(t, "testdata/good/lab.yaml"))
	key := regexp.MustCompile(`ssh-ed25519 [A-Za-z0-9+/]+`).FindString(plain)
	_, blob, _ := strings.Cut(key, " ")
	for sentence, c := range map[string]struct{ old, pasted, want string }{
		"a no-break space after a colon":  {"keys: ", "keys:\u00a0", "replace it with a plain space"},
		"a no-break space above comments": {"version: 1", "version:\u00a01\n\n# a\n# b", "replace it with a plain space"},
		"no-break spaces that indent":     {"\n  alice", "\n\u00a0\u00a0alice", "replace it with a plain space"},
		"a line that ends with CR":        {"\n", "\r", "LF or CRLF"},
		"typographic quotes":              {key, "“" + key + "”", "typographic quote"},
		"a key with options":              {key, "restrict " + key, "remove the options"},
		"a key without its type":          {key, blob, "ssh-ed25519 AAAA"},
		"half a key":                      {key, key[:50], "copy the whole line"},
		"a key in SSH2 format":            {key, "---- BEGIN SSH2 PUBLIC KEY ----\n    " + blob, "ssh-keygen -i -f"},
		"a key in PEM format":             {key, "-----BEGIN PUBLIC KEY-----", "-m PKCS8"},
		"a private key":                   {key, "-----BEGIN OPENSSH PRIVATE KEY-----", "ssh-keygen -y"},
		"a file of PuTTY":                 {key, "PuTTY-User-Key-File-3: ssh-ed25519", "puttygen -L"},
	} {
		_, err := Read("policy.yaml", []byte(strings.Replace(plain, c.old, c.pasted, 1)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", sentence, err, c.want)
		}
	}
}
