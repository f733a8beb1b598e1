package statement_test

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestParseAccountAcceptsDirectoryNamesAndRefusesUnsafeOnes(t *testing.T) {
	for _, name := range []string{"alice.smith", "alice@corp.example", `CORP\alice`, "ALICE", "o'brien@corp.example",
		"josé", "4711a", strings.Repeat("a", statement.MaxAccount)} {
		if account, err := statement.ParseAccount(name); err != nil || account.IsPlain() {
			t.Errorf("%s: %v, plain: %v", name, err, account.IsPlain())
		}
	}
	for _, name := range []string{"", "ALL", "0", "#0", "%sudo", "+group", "-l", "..", "a/b", "a b", "a,b", "a*", "!a",
		`a"`, `a\`, `a\\b`, `a\'b`, "a:b", "a$b", "a\n", "r\u043eot", "a\xff", strings.Repeat("a", statement.MaxAccount+1)} {
		if _, err := statement.ParseAccount(name); err == nil {
			t.Errorf("%q is taken", name)
		}
	}
}

func TestAccountNameIsQuotedInSudoersIfItHasCapitals(t *testing.T) {
	for account, want := range map[statement.Account]string{"postgres": "postgres", "ADMIN": `"ADMIN"`} {
		if got := account.Sudoers(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAnAccountWithAControlCharacterGetsAHintAboutYAML(t *testing.T) {
	if _, err := statement.ParseAccount("CORP\alice"); err == nil || !strings.Contains(err.Error(), "single quotes") {
		t.Errorf("got %v", err)
	}
}
