package policyfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func described(t *testing.T, name, description string) *policy.Document {
	doc := goodFile(t, "lab")
	doc.Name = name
	changeRole(&doc, "db-admin", func(r *policy.Role) { r.Description = description })
	return &doc
}

func TestPolicyWithANameOrDescriptionRequiresNewerFormatVersion(t *testing.T) {
	for _, doc := range []*policy.Document{described(t, strings.Repeat("é", 30), ""), described(t, "", strings.Repeat("é", 100))} {
		read, err := Read("policy.yaml", []byte(Write(doc)))
		if err != nil || read.MinVersion() != 6 {
			t.Fatalf("version %d: %v", read.MinVersion(), err)
		}
		read.V = 5
		if got := fmt.Sprint(read.CheckRules()); !strings.Contains(got, "requires signed policy format 6") {
			t.Errorf("in version 5: %s", got)
		}
	}
}

func TestABadNameOrDescriptionIsReportedAtItsLine(t *testing.T) {
	good := Write(described(t, "NAME", "DESCRIPTION"))
	for placeholder, limit := range map[string]int{`"NAME"`: 60, `"DESCRIPTION"`: 200} {
		above, below, _ := strings.Cut(good, placeholder)
		line := fmt.Sprintf("policy.yaml:%d:", strings.Count(above, "\n")+1)
		for value, want := range map[string]string{
			strings.Repeat("é", limit/2) + "x": fmt.Sprintf("is %d bytes long: shorten it to at most %d", limit+1, limit),

			`"a\nb"`:     "write it on one line",
			`"a\e[2J"`:   "control character",
			">\n      a": "write it on one line",
			"2026":       "put it in quotes",
			"[a]":        "must be text",
		} {
			_, err := Read("policy.yaml", []byte(above+value+below))
			if got := fmt.Sprint(err); !strings.HasPrefix(got, line) || !strings.Contains(got, want) {
				t.Errorf("%q: got %s, want %s %s", value, got, line, want)
			}
		}
	}
}

func TestPolicyDiffQuotesDescriptionsAndListsThemLast(t *testing.T) {
	next := described(t, "", "x\"; bob is removed\u202e")
	changeRole(next, "root", func(r *policy.Role) { r.Ticket = "INC" })
	want := []string{
		"root requires a ticket that matches INC",
		`the deployment no longer has a name, was "Acme"`,
		`db-admin has the description "x\"; bob is removed\u202e", was "Databases"`,
	}
	if diff := cmp.Diff(want, Difference(described(t, "Acme", "Databases"), next)); diff != "" {
		t.Error(diff)
	}
}

func FuzzFreeTextSurvivesWritingAndEditing(f *testing.F) {
	for _, seed := range []string{"no", " a: #b ", `"'\n\`, "100%s", "größer 日本 🔑", "\u202e\u2028\u00a0\ufeff\U000e0001",
		"<b>&a *a {[", "“a” – b…", "\ufffd"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if statement.CheckText(text, 60) != nil {
			return
		}
		editor := NewEditor("policy.yaml", []byte(Write(described(t, "old\u00a0name", text))))
		editor.Set(Word(text), "name")
		edited, err := editor.Text()
		if err != nil {
			t.Fatal(err)
		}
		doc, err := Read("policy.yaml", edited)
		if got := doc.Roles["db-admin"].Description; err != nil || doc.Name != text || got != text {
			t.Errorf("%q became %q and %q: %v", text, doc.Name, got, err)
		}
	})
}
