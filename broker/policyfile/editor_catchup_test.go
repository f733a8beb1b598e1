package policyfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// catchUp runs Editor.CatchUp to bring the file old up to next, checks that the two then describe the same policy, and
// returns the edited text.
func catchUp(t *testing.T, old, next string) string {
	t.Helper()
	parse := func(text string) *File {
		file, err := Parse("policy.yaml", []byte(text))
		if err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		return &file
	}
	editor := NewEditor("policy.yaml", []byte(old))
	editor.CatchUp(&parse(old).Document, &parse(next).Document)
	text, err := editor.Text()
	if err != nil {
		t.Fatal(err)
	}
	if left := Difference(&parse(string(text)).Document, &parse(next).Document); len(left) > 0 {
		t.Errorf("these differences remain: %q", left)
	}
	return string(text)
}

func goodPolicies(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, name := range []string{"every_field", "lab", "sign_in", "smallest"} {
		data, err := os.ReadFile(filepath.Join("testdata/good", name+".yaml"))
		if err != nil {
			t.Fatal(err)
		}
		texts[name] = string(data)
	}
	return texts
}

func TestEditorCanUpdateAnyPolicyFileToMatchAnyOther(t *testing.T) {
	texts := goodPolicies(t)
	for from, old := range texts {
		for to, next := range texts {
			t.Run(from+" to "+to, func(t *testing.T) {
				if got := catchUp(t, old, next); from == to && got != old {
					t.Errorf("a current file was changed to:\n%s", got)
				}
			})
		}
	}
}

func TestUpdatingPolicyFileToNewRevisionKeepsCommentsAndLayout(t *testing.T) {
	old := goodPolicies(t)["lab"] + `
  # For the night shift.
  night:
    hosts: any
    accounts: [backup]   # not root
    eligible:
      - erin   # until May
      - bob
    approvals: {count: 1, from: [approvers]}
    longest: 11h   # one shift
`
	for name, edit := range map[string]struct{ old, new string }{
		"a value changes":       {"11h", "12h"},
		"a list grows":          {"      - bob\n", "      - bob\n      - gwen\n"},
		"a list shrinks":        {"      - bob\n", ""},
		"a one-line list grows": {"[backup]", "[backup, nightly]"},
		"a key is added":        {"# one shift\n", "# one shift\n    groups: [www-data]\n"},
	} {
		t.Run(name, func(t *testing.T) {
			want := strings.Replace(old, edit.old, edit.new, 1)
			if got := catchUp(t, old, want); got != want {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}
