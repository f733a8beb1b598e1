package trusted

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "accept the files that are now in the first list")

const acceptedPath = "testdata/first.txt"

// Every file that enters the first list is more for an auditor to read, so it must show in a diff.
func TestNoFileBecomesTrustedCodeWithoutBeingAddedToTheCheckedInList(t *testing.T) {
	lists, err := Derive("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range lists.Stale {
		t.Errorf("%s names nothing: correct or remove it in questions.go, proof.go or host.go", name)
	}
	all := lists.searches[len(lists.searches)-1]
	if open := all.named([]string{"broker/statement.Open"})[0]; all.has(open) {
		t.Errorf("use OpenAs, so that only the expected kind is decoded: %v", all.pathTo(open))
	}

	var paths []string
	for _, f := range inList(slices.Concat(lists.Files, lists.Libraries), 1) {
		paths = append(paths, f.Path)
	}
	if *update {
		if err := os.WriteFile(acceptedPath, []byte(strings.Join(paths, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(acceptedPath)
	if err != nil {
		t.Fatal(err)
	}
	accepted := strings.Fields(string(text))
	const accept = "if that is intended, run: go test ./packaging/test/trusted -update"
	for _, path := range paths {
		if !slices.Contains(accepted, path) {
			var why strings.Builder
			_ = lists.PrintWhy(&why, path) // a library has no explanation
			t.Errorf("%s has entered the first list; %s\n%s", path, accept, &why)
		}
	}
	for _, path := range accepted {
		if !slices.Contains(paths, path) {
			t.Errorf("%s has left the first list; %s", path, accept)
		}
	}
}
