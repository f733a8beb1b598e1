package trusted

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// example is a small program, as source text by file name. It has one file for each way in which the search does or does
// not reach code.
var example = map[string]string{
	"main.go":      "func main() { decide(); help() }",
	"decide.go":    "func decide() { var j judge = wired{}; j.allows(); _ = message{}; _ = state{}.n; warn(); end(); setUp() }",
	"end.go":       "func end() { timer(); warn(); setUp() }",
	"timer.go":     "func timer() {}",
	"setup.go":     "func setUp() {}",
	"join.go":      "func join() { timer() }",
	"c/end.c":      "",
	"judge.go":     "type judge interface{ allows() bool }\ntype wired struct{}\ntype unwired struct{}",
	"wired.go":     "func (wired) allows() bool { return true }\nfunc unused() {}",
	"unwired.go":   "func (unwired) allows() bool { return true }",
	"message.go":   "type message struct{ Name name `json:\"name\"` }\ntype name string",
	"decoder.go":   "import \"encoding\"\nvar _ encoding.TextUnmarshaler\nfunc (*name) UnmarshalText([]byte) error { return nil }",
	"state.go":     "type state struct{ n int; other other }",
	"other.go":     "type other int",
	"init.go":      "func init() {}",
	"warn.go":      "func warn() { behind() }",
	"behind.go":    "func behind() {}",
	"help.go":      "func help() {}",
	"c/module.c":   "",
	"c/refusals.c": "",
}

func TestTrustedCodeListsAreDerivedFromCodeReferences(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module example\ngo 1.27\n")
	for name, text := range example {
		write("p/"+name, "package main\n"+text+"\n")
	}
	list, err := rules{programs: []string{"p"}, otherFiles: []string{"p/c/*.c"},
		questions: []question{
			{entries: []claim{{names: []string{"p.decide", "p.renamed"}}}},
			{assumed: []claim{{names: []string{"p.end", "p/c/end.c", "p.moved"}}}},
			{entries: []claim{{names: []string{"p.join"}}}, assumed: []claim{{names: []string{"p/setup.go"}}}},
		},
		boundaries: []claim{{names: []string{"p.warn", "p/c/refusals.c", "p/gone.go"}}}}.derive(root)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for _, f := range list.Files {
		got[strings.TrimPrefix(f.Path, "p/")] = f.List
	}
	want := map[string]int{"decide.go": 1, "judge.go": 1, "wired.go": 1, "message.go": 1,
		"decoder.go": 1, "state.go": 1, "init.go": 1, "c/module.c": 1,
		"end.go": 2, "timer.go": 2, "c/end.c": 2, "setup.go": 3, "join.go": 3,
		"main.go": 0, "help.go": 0, "warn.go": 0, "behind.go": 0, "c/refusals.c": 0}
	if !maps.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
	if want := []string{"p.renamed", "p/gone.go", "p.moved"}; !slices.Equal(list.Stale, want) {
		t.Errorf("stale: got %v, want %v", list.Stale, want)
	}
	const wired = "p/wired.go: list 1, 1 of 3 lines reached\n" +
		"  path: decide, which uses judge.allows, which uses wired.allows\n" +
		"  used from other files: wired.allows (used by judge.allows)\n  not reached, with lines: unused 1\n"
	for prefix, want := range map[string]string{"p/wired.go": wired, "./p/wired.go": wired, "p/wried.go": "",
		"p/help.go": "p/help.go: in no list; the search for code that can give access does not reach it\n"} {
		var why strings.Builder
		if err := list.PrintWhy(&why, prefix); why.String() != want || (err != nil) != (want == "") {
			t.Errorf("%s: got error %v and:\n%swant:\n%s", prefix, err, why.String(), want)
		}
	}
}
