package hinttest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/packaging/test/testcache"
)

var folders = []string{"broker", "cluster", "cmd", "pam", "packaging/monitoring", "packaging/examples"}

// frozen lists files that are not searched for suggested commands, because we can no longer change their messages.
// Released brokers write those exact messages to the audit log.
var frozen = []string{"broker/rules/fsm/rules4.go"}

// notHints lists, by file, strings that look like suggested commands but are not, and so are not checked.
var notHints = map[string][]string{
	// These are only fragments of a suggested command, or command names mentioned in a sentence.
	"broker/protocol/invite/line.go":         {"init", "host add", "user add", "join"},
	"cmd/pim-ssh/alertview/alerts.go":        {"show", "audit show"},
	"cmd/pim-ssh/blocklist/saved.go":         {"block"},
	"cmd/pim-ssh/commands/requests/renew.go": {"access renew"},
	"cmd/pim-ssh/requestflow/end.go":         {"request"},
	// These only look like commands. They are seeds for deriving keys, or comments in generated files.
	"cmd/pim-ssh/simulate/keys.go":              {"policy test"},
	"cmd/pim-ssh/simulate/provider.go":          {"policy test"},
	"cmd/pim-ssh/commands/firstrun/policy.yaml": {"access policy"},
	"cmd/pim-ssh/commands/policy/policy.go":     {"access policy"},
	"cmd/pim-ssh/openssh/included.go":           {"setup"},
	"cmd/pim-ssh/openssh/setup.go":              {"setup"},
}

var onlyForTests = regexp.MustCompile(`test/|testdata/|_test\.`)

// Find searches the shipped source files for suggested commands that run the named program.
func Find(t *testing.T, name string) (hints []Hint) {
	t.Helper()
	top, err := testcache.Top()
	if err != nil {
		t.Fatal(err)
	}
	root := os.DirFS(top)
	search := func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || onlyForTests.MatchString(file) || slices.Contains(frozen, file) {
			return err
		}
		source, err := fs.ReadFile(root, file)
		if err != nil {
			return err
		}
		return eachText(file, string(source), func(line int, text string) {
			for _, hint := range In(text, name) {
				hint.Place = fmt.Sprintf("%s:%d", file, line)
				if !slices.Contains(notHints[file], strings.Join(hint.Words, " ")) {
					hints = append(hints, hint)
				}
			}
		})
	}

	for _, folder := range folders {
		if err := fs.WalkDir(root, folder, search); err != nil {
			t.Fatal(err)
		}
	}

	if len(hints) < 50 {
		t.Fatalf("found only %d commands of %s", len(hints), name)
	}
	return hints
}

var (
	cString = regexp.MustCompile(`(?:"(?:[^"\\\n]|\\.)*"\s*)+`)
	cJoint  = regexp.MustCompile(`^"|"\s*"|"\s*$`)
)

// eachText calls visit for each string literal in a Go or C file, or for each line of a text file.
func eachText(file, source string, visit func(line int, text string)) error {
	switch path.Ext(file) {
	case ".go":
		return eachGoString(source, visit)
	case ".c", ".h":
		for _, at := range cString.FindAllStringIndex(source, -1) {
			text := cJoint.ReplaceAllString(source[at[0]:at[1]], "")
			visit(1+strings.Count(source[:at[0]], "\n"), strings.ReplaceAll(text, `\n`, "\n"))
		}
	case ".html", ".js", ".txt", ".yaml", ".yml":
		for i, line := range strings.Split(source, "\n") {
			visit(i+1, "\n"+line)
		}
	}
	return nil
}

func eachGoString(source string, visit func(line int, text string)) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, "", source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	isJoined := map[ast.Node]bool{}
	ast.Inspect(file, func(node ast.Node) bool {
		if node != nil && !isJoined[node] {
			visit(positions.Position(node.Pos()).Line, join(node, isJoined))
		}
		return true
	})
	return nil
}

// join returns the value of a string literal or concatenation, and marks the nodes that it used in isJoined.
func join(node ast.Node, isJoined map[ast.Node]bool) string {
	switch node := node.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(node.Value); err == nil {
			isJoined[node] = true
			return text
		}
	case *ast.BinaryExpr:
		if node.Op == token.ADD {
			isJoined[node] = true
			return join(node.X, isJoined) + join(node.Y, isJoined)
		}
	}
	return Unknown
}
