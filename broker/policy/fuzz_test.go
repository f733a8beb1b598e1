package policy

import (
	"bytes"
	"testing"
)

// FuzzParse checks that every document that parses is canonical and can be approved.
func FuzzParse(f *testing.F) {
	for _, doc := range []Document{example(), withThreeStewards()} {
		payload, err := Draft(doc)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		doc, err := Parse(payload)
		if err != nil {
			return
		}
		again, err := Draft(*doc)
		if err != nil || !bytes.Equal(again, payload) {
			t.Fatalf("%v: a second spelling:\n%s\n%s", err, payload, again)
		}
		for name, role := range doc.Roles {
			if !role.Approvals.None && len(doc.Approvers(name)) < role.Approvals.Count {
				t.Fatalf("%s cannot be approved", name)
			}
		}
	})
}
