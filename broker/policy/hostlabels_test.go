package policy

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func labelled(tier string, hosts ...statement.HostName) HostLabels {
	return HostLabels{Hosts: hosts, Labels: map[string]string{"tier": tier}}
}

func TestHostLabelsInPolicyOverrideEnrolledLabels(t *testing.T) {
	doc := example()
	doc.HostLabels = []HostLabels{labelled("web", "web2"), {Hosts: []statement.HostName{"bare"}}, labelled("web", "db1")}
	doc.V = doc.MinVersion()
	if doc.V != 6 {
		t.Fatalf("version %d", doc.V)
	}
	payload, err := Draft(doc)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := Parse(payload)
	if err != nil || len(parsed.HostLabels) != 2 {
		t.Fatalf("%v: %s", err, payload)
	}
	for name, want := range map[statement.HostName]string{"db1": "map[tier:web]", "bare": "map[]", "db2": "map[site:fra tier:db]"} {
		for _, d := range []*Document{&doc, parsed} {
			if got := fmt.Sprint(d.LabelsOf(name, "", map[string]string{"tier": "db", "site": "fra"})); got != want {
				t.Errorf("%s has %s, want %s", name, got, want)
			}
		}
	}
}

func TestInvalidHostLabelsAreRefused(t *testing.T) {
	for want, entries := range map[string][]HostLabels{
		"lists db1 twice":     {labelled("db", "db1"), labelled("web", "db1", "db2")},
		"the same labels":     {labelled("db", "db1"), labelled("db", "db2")},
		"is out of order":     {labelled("db", "db2"), labelled("web", "db1")},
		"are out of order":    {labelled("db", "db2", "db1")},
		"without hosts":       {labelled("db")},
		`"db*"`:               {labelled("db", "db*")},
		`value "a b"`:         {labelled("a b", "db1")},
		"a name of pool app":  {labelled("db", "app-1")},
		"requires signed pol": {labelled("db", "db1")},
	} {
		doc := example()
		doc.V = 5
		doc.HostLabels = entries
		doc.Pools = map[statement.PoolName]Pool{"app": {Names: "app-*"}}
		if err := doc.Check(); err == nil || !strings.Contains(fmt.Sprint([]Problem(err.(Problems))), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// policy.yaml(5) states these sizes.
func TestEachLabelledHostAddsTheDocumentedNumberOfBytesToPolicy(t *testing.T) {
	doc := example()
	doc.HostLabels = []HostLabels{labelled("web", "first")}
	before := doc.Size()
	for n := range 1000 {
		doc.HostLabels[0].Hosts = append(doc.HostLabels[0].Hosts, statement.HostName(fmt.Sprintf("n%04d.fra.example", n)))
	}
	if grown := doc.Size() - before; grown != 20_000 {
		t.Errorf("1 000 names of 17 characters take %d bytes", grown)
	}
}
