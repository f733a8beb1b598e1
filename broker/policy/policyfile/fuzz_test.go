package policyfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/policy"
)

// FuzzParse checks that every input gives either problems with places, or a document that is the same once drafted.
func FuzzParse(f *testing.F) {
	for _, pattern := range []string{"testdata/good/*.yaml", "testdata/bad/yaml_*.yaml", "testdata/bad/key_*.yaml",
		"testdata/bad/dated_*.yaml", "testdata/bad/hours_*.yaml",
		"testdata/bad/approvals_*.yaml", "testdata/bad/fa*.yaml", "testdata/bad/issuer_*.yaml",
		"testdata/bad/machine_*.yaml"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			f.Fatal(pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(text)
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
