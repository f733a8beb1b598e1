package policyfile

import (
	"maps"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAccountIsReportedOnceWhenRequiringListedKeysLocksItOut(t *testing.T) {
	d := brokertest.New(t, nil)
	revise := func(edit func(*policy.Document)) string {
		t.Helper()
		doc := d.Chain.Next(*d.Chain.Current(), d.Chain.Current().Expires)
		doc.People = maps.Clone(doc.People)
		edit(&doc)
		doc.V = doc.MinVersion()
		lines := NewlyRefused(d.Chain, &doc)
		var err error
		if d.Chain, err = d.Chain.Advance(d.SignPolicy(doc, "dave")); err != nil {
			t.Fatal(err)
		}
		return strings.Join(lines, "\n")
	}
	only := func(except ...statement.Account) func(*policy.Document) {
		return func(doc *policy.Document) {
			doc.ListedKeysOnly = &policy.ListedKeysOnly{Hosts: policy.Selector{Any: true}, Except: except}
		}
	}
	renameAlice := func(doc *policy.Document) {
		doc.People["alice"] = policy.PersonEntry{Keys: doc.People["alice"].Keys, Account: "asmith"}
	}
	for _, step := range []struct {
		what   string
		edit   func(*policy.Document)
		closes string
	}{
		{"somebody leaves while it is off", func(doc *policy.Document) { delete(doc.People, "mallory") }, ""},
		{"it is turned on", only(), "mallory"},
		{"an account is given up", renameAlice, "alice"},
		{"an exception", only("mallory"), ""},
		{"the exception ends", only(), "mallory"},
	} {
		_, closed, _ := strings.Cut(revise(step.edit), "no longer listed: ")
		closed, _, _ = strings.Cut(closed, "\n")
		if closed != step.closes {
			t.Errorf("%s: it closes %q, want %q", step.what, closed, step.closes)
		}
	}
}
