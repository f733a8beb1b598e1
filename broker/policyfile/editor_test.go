package policyfile

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestEditorLeavesRestOfPolicyFileUnchanged(t *testing.T) {
	remove := func(e *Editor) { e.RemovePerson("al") }
	join := func(e *Editor) { e.Join("null", "g") }
	subject := func(e *Editor) { e.SetSubject("al", "corp", "007") }
	set := func(e *Editor) { e.Set("2", "a", "b", "c") }
	appendWord := func(e *Editor) { e.Append("al", "a", "b") }
	removeKey := func(e *Editor) { e.Remove("a", "b") }
	move := func(e *Editor) {
		labels := func(site string, hosts ...statement.HostName) policy.HostLabels {
			return policy.HostLabels{Hosts: hosts, Labels: map[string]string{"site": site}}
		}
		e.SetHostLabels(&policy.Document{HostLabels: []policy.HostLabels{labels("x", "a", "b"), labels("y", "c")}},
			&policy.Document{HostLabels: []policy.HostLabels{labels("z", "a", "c"), labels("x", "b")}})
	}
	for name, c := range map[string]struct {
		edit          func(*Editor)
		before, after string
	}{
		"first, middle, last, only": {remove, "groups: {a: [al, b], b: [b, 'al', c], c: [b, al], d: [al]}  # é al\n",
			"groups: {a: [b], b: [b, c], c: [b]}  # é al\n"},
		"an entry of several lines": {remove, "people:\n  # ops\n  al:  # left\n    keys:\n    - k\n\n  b: {}\n",
			"people:\n\n  b: {}\n"},
		"comments above and below": {remove, "people:\n  # all\n\n  # al 1\n  # al 2\n  al: {}\n    # al 3\n  # b\n  b: {}\n",
			"people:\n  # all\n\n  # b\n  b: {}\n"},
		"the comment of the entry before": {remove, "people:\n  b: {}\n    # b\n  al: {}\n", "people:\n  b: {}\n    # b\n"},
		"a comment in a list":             {remove, "auditors:\n  # al\n  - al\n  - b\n", "auditors:\n  - b\n"},
		"comments in brackets":            {remove, "auditors: [\n  # al\n  al, # al\n  b, # b\n  ]\n", "auditors: [\n  b, # b\n  ]\n"},
		"the last line in brackets":       {remove, "auditors: [\n  b, # b\n  al # al\n  ]\n", "auditors: [\n  b, # b\n  ]\n"},
		"after the last comment":          {join, "groups:\n g:\n  - b\n    # b\n", "groups:\n g:\n  - b\n    # b\n  - \"null\"\n"},
		"the only line of a list":         {remove, "auditors:\n- al\nx: 1\n", "auditors:\n  []\nx: 1\n"},
		"a dated eligibility": {remove, "roles:\n r:\n  eligible:\n  - who: al\n    until: x\n  - b\n",
			"roles:\n r:\n  eligible:\n  - b\n"},
		"a host of the same name": {remove, "roles: {r: {hosts: {names: [al]}, approvals: [{from: [al, b]}]}}",
			"roles: {r: {hosts: {names: [al]}, approvals: [{from: [b]}]}}"},
		"brackets over several lines": {remove, "operators: [\n  b,  # one\n  al]\n",
			"operators: [\n  b,  # one\n  ]\n"},
		"a first subject": {subject, "people:\n al:\n  keys:\n  - k # x\n b: {}\n",
			"people:\n al:\n  keys:\n  - k # x\n  subjects: {corp: \"007\"}\n b: {}\n"},
		"a second subject":    {subject, "people: {al: {subjects: {ci: none}}}", `people: {al: {subjects: {ci: none, corp: "007"}}}`},
		"another subject":     {subject, "people:\n al:\n  subjects:\n   corp: 12 # x\n", "people:\n al:\n  subjects:\n   corp: \"007\" # x\n"},
		"into an empty list":  {join, "groups: {g: []}", `groups: {g: ["null"]}`},
		"after the last line": {join, "groups:\n g:\n  - b # x", "groups:\n g:\n  - b # x\n  - \"null\"\n"},

		"a value":                  {set, "a: {b: {c: 1}}  # x\n", "a: {b: {c: 2}}  # x\n"},
		"a value of several lines": {set, "a:\n b:\n  c: # x\n  - 1\n  - 3\n  d: 1\n", "a:\n b:\n  c: 2 # x\n  d: 1\n"},
		"an empty value":           {set, "a:\n b:\n  c: # x\nd: 1\n", "a:\n b:\n  c: 2 # x\nd: 1\n"},
		"keys in brackets":         {set, "a: {x: 1} # x\n", "a: {x: 1, b: {c: 2}} # x\n"},
		"keys on lines":            {set, "a:\n  x: 1 # x\nd: 1\n", "a:\n  x: 1 # x\n  b:\n    c: 2\nd: 1\n"},
		"keys after an empty one":  {set, "a:\n  x:\nd: 1\n", "a:\n  x:\n  b:\n    c: 2\nd: 1\n"},
		"keys in an empty one":     {set, "a:\nd: 1\n", "a: {b: {c: 2}}\nd: 1\n"},
		"a new section":            {set, "d:\n  e: 1\n  # x", "d:\n  e: 1\n  # x\n\na:\n  b:\n    c: 2\n"},
		"a new word":               {appendWord, "a: {b: [x]}", "a: {b: [x, al]}"},
		"a word that is there":     {appendWord, "a: {b: ['al']}", "a: {b: ['al']}"},
		"a new list":               {appendWord, "a: {x: 1}", "a: {x: 1, b: [al]}"},
		"the only key":             {removeKey, "a:\n  b: 1\nd: 1\n", "a:\n  {}\nd: 1\n"},
		"labels": {move, "host_labels:\n- hosts: [a, b] # 1\n  labels: {site: x}\n- labels: {site: y}\n  hosts:\n  - c\nd: 1\n",
			"host_labels:\n- hosts: [b] # 1\n  labels: {site: x}\n- {hosts: [a, c], labels: {site: z}}\nd: 1\n"},
		"before the end marker":   {set, "d: 1\n# x\n...\n# y\n", "d: 1\n# x\n\na:\n  b:\n    c: 2\n...\n# y\n"},
		"tabs before comments":    {remove, "auditors: [\t# a\n  al,\t# al\n  b\t#\tb\n  ]\t\n", "auditors: [\t# a\n  b\t#\tb\n  ]\t\n"},
		"after block text":        {set, "a:\n  ca: |\n    x\n    y\nd: 1\n", "a:\n  ca: |\n    x\n    y\n  b:\n    c: 2\nd: 1\n"},
		"after wrapped text":      {appendWord, "a:\n b:\n - x\n   y\n", "a:\n b:\n - x\n   y\n - al\n"},
		"a key that is not there": {removeKey, "d: 1\n", "d: 1\n"},
	} {
		e := NewEditor("policy.yaml", []byte(c.before))
		c.edit(e)
		if got, err := e.Text(); err != nil || string(got) != c.after {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.after)
		}
	}
}

func TestAddingThenRemovingUserRestoresOriginalFile(t *testing.T) {
	paths, _ := filepath.Glob("testdata/good/*.yaml")
	for _, path := range append(paths, "../../packaging/examples/policy.yaml") {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		e := NewEditor(path, text)
		before, _ := e.Text()
		e.AddPerson("newcomer", "new")
		e.AddKey("newcomer", PublicKey{Key: signtest.Public(signtest.Ed25519("newcomer"))})
		added, _ := e.Text()
		if doc, err := Read(path, added); err != nil || doc.People["newcomer"].Account != "new" {
			t.Errorf("%s: not added: %v", path, err)
		}
		e.RemovePerson("newcomer")
		if after, err := e.Text(); err != nil || string(after) != string(before) {
			t.Errorf("%s: %v\n%s", path, err, after)
		}
	}
}
