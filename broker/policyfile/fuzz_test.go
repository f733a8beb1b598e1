package policyfile

import (
	"errors"
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"pim-ssh/broker/policy"
)

// FuzzParse checks that every input gives either problems with places, or a document that is the same once drafted.
func FuzzParse(f *testing.F) {
	for _, file := range cases(f, "testdata/good/*.yaml") {
		f.Add(content(f, file))
	}
	seeds := regexp.MustCompile(`^(yaml|key|dated|hours|approvals|factor|fallback|issuer|machine)_`)
	for _, table := range badTables {
		for _, c := range txtar.Parse(content(f, table.path)).Files {
			if seeds.MatchString(c.Name) {
				f.Add(table.policy(f, c))
			}
		}
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		file, err := Parse("policy.yaml", text)
		if err != nil {
			var found Errors
			if !errors.As(err, &found) || len(found) == 0 || found[0].Line < 1 || found[0].Column < 1 {
				t.Fatalf("a problem without a place: %v", err)
			}
			return
		}
		payload, err := policy.Draft(policy.Chain{}.Next(file.Document, 1_800_000_000))
		if err != nil {
			t.Fatal(err)
		}
		doc, err := policy.Parse(payload)
		if err != nil {
			t.Fatal(err)
		}
		if lines := Difference(&file.Document, doc); len(lines) != 1 || file.Lifetime < 1 {
			t.Fatalf("has another meaning once drafted: %q", lines)
		}
	})
}
