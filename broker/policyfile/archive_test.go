package policyfile

import (
	"os"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestEventsAreKeptFor90DaysByDefaultBeforeArchiving(t *testing.T) {
	smallest, err := os.ReadFile("testdata/good/smallest.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file, err := Read("policy.yaml", append(smallest, "archive: {at: /srv/archive}\n"...))
	if err != nil || *file.Archive != (policy.Archive{At: "/srv/archive", Keep: 90 * statement.Day}) {
		t.Errorf("got %+v, %v", file.Archive, err)
	}
	_, err = Read("policy.yaml", append(smallest, "archive: {at: archive}\n"...))
	if err == nil || !strings.Contains(err.Error(), "must be an absolute path") {
		t.Errorf("a relative path: got %v", err)
	}
}

func TestPolicyDiffDescribesArchiveChanges(t *testing.T) {
	const at = "s3://corp-audit/pim-ssh"
	for want, change := range map[string]func(before, after *policy.Document){
		"a single operator can make brokers delete events older than 180d; they then exist only in the archive " + at: func(d, _ *policy.Document) {
			d.Archive = nil
		},
		"archive is removed: brokers stop deleting events; those already deleted exist only in " + at: func(_, d *policy.Document) {
			d.Archive = nil
		},
		"a single operator can make brokers delete events older than 1d, was 180d": func(_, d *policy.Document) {
			d.Archive.Keep = statement.Day
		},
		"the archive location is /srv/archive, was " + at + ": copy all its files there first": func(_, d *policy.Document) {
			d.Archive.At = "/srv/archive"
		},
	} {
		before := withEveryField(t)
		after := withEveryField(t)
		change(&before, &after)
		if got := Difference(&before, &after); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
