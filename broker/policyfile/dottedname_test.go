package policyfile

import (
	"regexp"
	"strings"
	"testing"
)

// Older hosts cannot read a name with a dot, so only a policy that has one may use version 6, and it must.
func TestPolicyUsesNewerFormatVersionOnlyIfAUserNameHasADot(t *testing.T) {
	plain := string(content(t, "testdata/good/every_field.yaml"))
	before, err := Read("policy.yaml", []byte(plain))
	clear(before.Roles) // some of their fields need a later version
	if err != nil || before.MinVersion() != 5 {
		t.Fatalf("version %d: %v", before.MinVersion(), err)
	}
	const user = "zoe"
	names := []string{user}
	for name := range before.Machines {
		names = append(names, string(name))
	}
	for name := range before.Custodians() {
		names = append(names, string(name))
	}
	for _, name := range names {
		doc, err := Read("policy.yaml", regexp.MustCompile(`([ \["])`+name+`([:,\]}"\n])`).ReplaceAll([]byte(plain),
			[]byte("${1}"+name+".smith$2")))
		clear(doc.Roles)
		if err != nil || doc.MinVersion() != 6 {
			t.Fatalf("%s: version %d: %v", name, doc.MinVersion(), err)
		}
		doc.V = 5
		if err := doc.CheckRules(); err == nil || !strings.Contains(err.Error(), name+".smith: requires signed policy format 6") {
			t.Errorf("%s in version 5: %v", name, err)
		}
	}
	for _, name := range []string{"." + user, user + ".", user + "..smith"} {
		if _, err := Read("policy.yaml", []byte(strings.ReplaceAll(plain, user, name))); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}
