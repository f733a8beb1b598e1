//go:build root && slow

package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
)

// TestReleasedCommandsFlagsRoutesAndJSONFieldsStillExist compares this build with testdata/released.txt: the commands,
// flags, exit codes, routes and JSON names of the released versions. New ones are fine. A renamed one must also keep
// its old name.
func TestReleasedCommandsFlagsRoutesAndJSONFieldsStillExist(t *testing.T) {
	today := currentBuild(t)
	routes := routes()
	shapes := shapes(t)
	checked := map[string]int{}
	for line := range strings.Lines(read(t, "testdata/released.txt")) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		words := strings.Fields(rest)
		checked[kind]++
		switch kind {
		case "", "#":
		case "pim-ssh", "pim-brokerd", "pim-hostd":
			checkCommand(t, today, kind, words)
		case "exit":
			if got := broker.Kind(words[1]).ExitCode(); strconv.Itoa(got) != words[0] {
				t.Errorf("%s ends with %d, and ended with %s", words[1], got, words[0])
			}
		case "route":
			if !slices.ContainsFunc(routes, func(r []string) bool { return subset(words, r) }) {
				t.Errorf("there is no route %s any more", rest)
			}
		case "json":
			if !slices.ContainsFunc(shapes, func(s []string) bool { return subset(words, s) }) {
				t.Errorf("no object has all of these JSON names any more: %s", rest)
			}
		default:
			t.Errorf("testdata/released.txt: %s is no kind of line", kind)
		}
	}
	for kind, least := range map[string]int{"pim-ssh": 50, "pim-brokerd": 9, "pim-hostd": 9, "exit": 6, "route": 20,
		"json": 50} {
		if checked[kind] < least {
			t.Errorf("only %d lines of %s", checked[kind], kind)
		}
	}
}

// subset reports whether every element of words is in others.
func subset(words, others []string) bool {
	return !slices.ContainsFunc(words, func(w string) bool { return !slices.Contains(others, w) })
}

// checkCommand checks that a command still exists and accepts the given flags, by running it with them and --help.
func checkCommand(t *testing.T, b build, program string, words []string) {
	t.Helper()
	out, err := b.program(t.Context(), program, append(words, "--help")...).CombinedOutput()
	command := program
	for _, word := range words {
		name, _, _ := strings.Cut(word, "=")
		switch {
		case !strings.HasPrefix(word, "-"):
			command += " " + word
		// pim-hostd ignores all other flags when --help is given, so look for each flag in the help text.
		case program != "pim-ssh" && !strings.Contains(string(out), name):
			t.Errorf("the help of %s no longer has %s", program, name)
		}
	}
	if err != nil || !isHelpFor(string(out), command) {
		t.Errorf("%s %s is not understood any more: %v\n%s", program, strings.Join(words, " "), err, out)
	}
}

// isHelpFor reports whether a help text describes the command, either under that name or as an alias.
func isHelpFor(help, command string) bool {
	_, aliases, _ := strings.Cut(help, "\nAliases:\n")
	aliases, _, _ = strings.Cut(aliases, "\n")
	own := command[strings.LastIndex(command, " ")+1:]
	return strings.Contains(strings.ReplaceAll(help, "\n", " \n"), "  "+command+" ") ||
		slices.Contains(strings.Split(strings.TrimSpace(aliases), ", "), own)
}

// routes returns each HTTP API route as a list of its method, its path and its query parameters.
func routes() [][]string {
	var all [][]string
	for _, r := range api.Routes() {
		words := []string{r.Method(), r.Path()}
		for _, parameter := range r.Query {
			words = append(words, "?"+parameter)
		}
		all = append(all, words)
	}
	return all
}

// shapes returns the JSON field names of each struct in the programs' source directories, as one list for each struct.
func shapes(t *testing.T) [][]string {
	t.Helper()
	var all [][]string
	for _, dir := range []string{"broker", "certs", "cluster", "cmd", "pam"} {
		err := filepath.WalkDir(filepath.Join(top, dir), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				if s, is := n.(*ast.StructType); is {
					all = append(all, jsonNames(file, s))
				}
				return true
			})
			return nil
		})
		must(t, err)
	}
	return all
}

// jsonNames returns the JSON names of a struct, and of the structs of the same file that it embeds.
func jsonNames(file *ast.File, s *ast.StructType) []string {
	names := slices.Collect(maps.Keys(jsonFields(s)))
	for _, field := range s.Fields.List {
		embedded, is := field.Type.(*ast.Ident)
		if !is || len(field.Names) > 0 {
			continue
		}
		for node := range ast.Preorder(file) {
			if spec, is := node.(*ast.TypeSpec); is && spec.Name.Name == embedded.Name {
				if inner, is := spec.Type.(*ast.StructType); is {
					names = append(names, jsonNames(file, inner)...)
				}
			}
		}
	}
	return names
}

// jsonFields returns the tags of a struct's fields by their JSON names.
func jsonFields(s *ast.StructType) map[string]reflect.StructTag {
	fields := map[string]reflect.StructTag{}
	for _, field := range s.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(field.Tag.Value)
		if name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ","); name != "" && name != "-" {
			fields[name] = reflect.StructTag(tag)
		}
	}
	return fields
}
