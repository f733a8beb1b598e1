package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/broker/statement"
)

func TestUIDLookupReadsPasswdAndFallsBackToLibc(t *testing.T) {
	path := filepath.Join(t.TempDir(), "passwd")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path+".new", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	p := NewUIDs(path)
	write("alice:x:61001:61001::/home/alice:/bin/sh\nalice:x:0:0::/root:/bin/sh\nshort:x:5\nodd:x:minus:0::/:/bin/sh\n")
	for sentence, c := range map[string]struct {
		account statement.Account
		uid     uint32
		found   bool
	}{
		"an account of the file":                     {"alice", 61001, true},
		"one only the name service knows, uid 0":     {"root", 0, true},
		"one nobody knows":                           {"nobody-at-all", 0, false},
		"a line cut short is left to the C library":  {"short", 0, false},
		"an odd number is left to the C library too": {"odd", 0, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			uid, err := p.Lookup(c.account)
			if (err == nil) != c.found || uid != c.uid {
				t.Errorf("%d, %v", uid, err)
			}
		})
	}
	write("alice:x:61009:61001::/home/alice:/bin/sh\n")
	if uid, err := p.Lookup("alice"); err != nil || uid != 61009 {
		t.Errorf("after the file was replaced: %d, %v", uid, err)
	}
}

// A parsed file, written out again, parses to the same accounts.
func FuzzParsePasswd(f *testing.F) {
	f.Add("root:x:0:0:root:/root:/bin/bash\nroot:x:1:1:::\nshort:x:5\n:x:2:2:::\nbig:x:4294967296:0:::")
	f.Fuzz(func(t *testing.T, text string) {
		accounts := ParsePasswd(text)
		again := ""
		for _, a := range accounts {
			again += fmt.Sprintf("%s:x:%d:%d:%s:%s:%s\n", a.Name, a.UID, a.GID, a.Comment, a.Home, a.Shell)
		}
		if got := ParsePasswd(again); !slices.Equal(got, accounts) {
			t.Errorf("%v, then %v", accounts, got)
		}
	})
}

func TestParsePasswdSkipsMalformedLines(t *testing.T) {
	accounts := ParsePasswd(":x:0:0:::\nodd:x:0:minus:::\nalice:x:1:1:::\nbob:x:2:2:::\n")
	for name, want := range map[string]uint32{"alice": 1, "bob": 2, "odd": 0, "": 0} {
		if got, found := accounts.Find(name); got.UID != want || found != (want != 0) {
			t.Errorf("%q: %+v, %v", name, got, found)
		}
	}
	if _, err := ReadPasswd("/nonexistent"); err == nil {
		t.Error("a missing file counts as empty")
	}
}

func TestUnreadablePasswdGivesNoUID(t *testing.T) {
	u := NewUIDs(t.TempDir())
	for _, account := range []statement.Account{"nobody-at-all", ""} {
		if uid, err := u.Lookup(account); err == nil || (account == "" && err != ErrNoAccount) {
			t.Errorf("%q: %d, %v", account, uid, err)
		}
	}
}
