package policy

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func payloadOf(t *testing.T, doc Document) []byte {
	t.Helper()
	payload, err := Encode(new(Chain{}.Next(doc.Sorted(), 1_900_000_000)))
	if err != nil {
		t.Fatal(err)
	}
	return payload
}

func allocationsToParse(t *testing.T, doc Document) float64 {
	t.Helper()
	payload := payloadOf(t, doc)
	return testing.AllocsPerRun(3, func() {
		if _, err := Parse(payload); err != nil {
			t.Fatal(err)
		}
	})
}

// A new host spends nearly all its time in Parse, which it calls for every revision.
func TestParseAllocatesLittleForEachUser(t *testing.T) {
	const users = 1000
	perUser := (allocationsToParse(t, largeDocument(users, 0)) - allocationsToParse(t, example())) / users
	if perUser > 30 {
		t.Errorf("got %.0f allocations for each user, want at most 30", perUser)
	}
}

func TestParseParsesEachKeyOnce(t *testing.T) {
	var keys []statement.Key
	for i := range 100 {
		keys = append(keys, signtest.Public(signtest.ECDSA(fmt.Sprint(i))))
	}
	parsingOnce := testing.AllocsPerRun(3, func() {
		for _, key := range keys {
			_, _ = statement.ParseKey(string(key))
		}
	})

	doc := example()
	doc.People["joiner"] = PersonEntry{Keys: keys, Account: "joiner"}
	if got := allocationsToParse(t, doc) - allocationsToParse(t, example()); got > 1.5*parsingOnce {
		t.Errorf("the keys took %.0f allocations, but parsing each once takes only %.0f", got, parsingOnce)
	}
}

func TestParseRefusesMalformedUserKeys(t *testing.T) {
	doc := example()
	doc.People["joiner"] = PersonEntry{Keys: []statement.Key{numberedKey(1)}, Account: "joiner"}
	valid := fmt.Appendf(nil, "%q", numberedKey(1))
	for name, c := range map[string]struct{ json, want string }{
		"a passkey":       {fmt.Sprintf("%q", passkey("joiner")), "expected ssh: followed by"},
		"null":            {`null`, "not in canonical form"},
		"an empty string": {`""`, "expected the key type"},
		"a short key":     {`"ssh-ed25519 AAAA"`, "short read"},
	} {
		_, err := Parse(bytes.Replace(payloadOf(t, doc), valid, []byte(c.json), 1))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
